# What shortens a build: how many sources are compiled as one, and which are optimised. tests/precompiled/ has the precompiled header.
if(PROJECT_IS_TOP_LEVEL)
  include(${CMAKE_CURRENT_LIST_DIR}/memory.cmake)
  if(CMAKE_GENERATOR MATCHES "Makefiles")
    set(CMAKE_OPTIMIZE_DEPENDENCIES ON)  # Otherwise, a library's compiler waits for the libraries below it.
  endif()
else()
  set(CMAKE_UNITY_BUILD ON)
  set(CMAKE_UNITY_BUILD_BATCH_SIZE 10)
endif()

# A level in CXXFLAGS is the user's choice for all of the product. So is one in the build type's flags, unless our presets use it there.
string(REPLACE " -O1 " " " other_flags "${MEMBERD_GIVEN_FLAGS}")
if(CMAKE_BUILD_TYPE STREQUAL "Debug")
  string(REGEX REPLACE " -O[0g] " " " other_flags "${other_flags}")
endif()
string(REGEX MATCH " -O" MEMBERD_HAS_USERS_LEVEL " ${CMAKE_CXX_FLAGS} ${other_flags}")
function(memberd_optimise target level)
  if(NOT (PROJECT_IS_TOP_LEVEL AND MEMBERD_HAS_USERS_LEVEL))
    target_compile_options(${target} PRIVATE ${level})
  endif()
endfunction()

# A release build compiles with -O1 (defaults.cmake). Use this for code that runs for each message or key. In
# debug builds it is there for the simulator, which runs the protocol core for hours of virtual time. With sanitizers,
# -O1 inlines too little. UNLESS_DEBUG is for code that the simulator hardly runs.
if(MEMBERD_SANITIZE)
  set(MEMBERD_SPEED -O2)
else()
  set(MEMBERD_SPEED $<IF:$<CONFIG:Debug>,-O1,-O2>)
endif()
function(memberd_compile_for_speed target)
  if(NOT (ARGN STREQUAL "UNLESS_DEBUG" AND CMAKE_BUILD_TYPE STREQUAL "Debug"))
    memberd_optimise(${target} ${MEMBERD_SPEED})
    if(CMAKE_UNITY_BUILD_BATCH_SIZE EQUAL 4)  # The preset edit: one optimised source takes as long as a batch of others.
      set_target_properties(${target} PROPERTIES UNITY_BUILD OFF)
    endif()
  endif()
endfunction()

# In a debug build, optimises some sources of `library`. They move to the object library `part`, so that they are compiled as one file.
function(memberd_optimise_part library part level)
  if(CMAKE_BUILD_TYPE STREQUAL "Debug")
    add_library(${part} OBJECT ${ARGN})
    memberd_optimise(${part} ${level})
    target_link_libraries(${part} PRIVATE memberd_options nlohmann_json::nlohmann_json PkgConfig::XXHASH)
    get_target_property(sources ${library} SOURCES)
    list(REMOVE_ITEM sources ${ARGN})
    set_property(TARGET ${library} PROPERTY SOURCES ${sources} $<TARGET_OBJECTS:${part}>)
  endif()
endfunction()

# Of a template that several objects contain, the linker keeps the first. In a debug build, that could be an unoptimised one, which
# slows down the simulator and the tests. So there, a program gets the objects of the optimised libraries first. Call this after
# target_link_libraries(): it adds no library that the program doesn't link.
function(memberd_link_for_speed program)
  if(NOT CMAKE_BUILD_TYPE STREQUAL "Debug")
    return()
  endif()
  set(unread ${program})
  set(linked "")
  while(unread)
    list(POP_FRONT unread target)
    if(TARGET ${target} AND NOT target IN_LIST linked)
      list(APPEND linked ${target})
      get_property(libraries TARGET ${target} PROPERTY LINK_LIBRARIES)
      get_property(sources TARGET ${target} PROPERTY SOURCES)
      string(REGEX MATCHALL "TARGET_OBJECTS:[^>]+" parts "${sources}")
      list(TRANSFORM parts REPLACE "TARGET_OBJECTS:" "")
      list(APPEND unread ${libraries} ${parts})
    endif()
  endwhile()
  foreach(part memberd_detector memberd_gossip memberd_sim memberd_lease memberd_ring)
    if(part IN_LIST linked)
      target_sources(${program} PRIVATE $<TARGET_OBJECTS:${part}>)
    endif()
  endforeach()
endfunction()
