# For `run`: the supervisor's model and its unit tests, with only the code that they run. supervisor_model and unit_tests have the same
# checks, but need all libraries of the project.
find_package(GTest REQUIRED)
file(GLOB rules CONFIGURE_DEPENDS cli/failover/supervisor/*.cpp membership/lease/*.cpp detector/base/*.cpp)
list(FILTER rules EXCLUDE REGEX "/(executor|host)\\.cpp$")
add_library(supervisor_rules OBJECT ${rules})
add_library(supervisor_support OBJECT cli/failover/process/programs.cpp cli/failover/process/survivors.cpp membership/os/spawn.cpp)

file(GLOB model CONFIGURE_DEPENDS chaos/model/supervisor/*.cpp)
add_executable(lean_supervisor_model ${model})

file(GLOB tests CONFIGURE_DEPENDS tests/*/unit/*_test.cpp)
add_executable(town_tests tests/support/unit/failover_town.cpp tests/support/rounds.cpp)
foreach(test ${tests})
  file(STRINGS ${test} uses_town REGEX "failover_town\\.hpp")
  if(uses_town)
    target_sources(town_tests PRIVATE ${test})
  endif()
endforeach()
target_compile_definitions(town_tests PRIVATE MEMBERD_SANITIZE="")
target_link_libraries(town_tests PRIVATE GTest::gtest GTest::gmock GTest::gtest_main)

foreach(target supervisor_rules supervisor_support lean_supervisor_model town_tests)
  target_include_directories(${target} PRIVATE ${CMAKE_SOURCE_DIR})
  target_link_libraries(${target} PRIVATE memberd_options)
  target_compile_options(${target} PRIVATE -ffunction-sections)
endforeach()
target_compile_options(supervisor_rules PRIVATE -O1)
target_compile_options(lean_supervisor_model PRIVATE -O1)
foreach(program lean_supervisor_model town_tests)
  # The linker drops what would need other libraries.
  target_link_libraries(${program} PRIVATE supervisor_rules supervisor_support)
  target_link_options(${program} PRIVATE LINKER:--gc-sections)
endforeach()
