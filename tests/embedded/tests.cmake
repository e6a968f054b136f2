memberd_add_script(net join 50 net/join_test.py ${memberd})
memberd_add_script(system join-deploy 50 system/join_deploy_test.py ${memberd})

if(NOT TARGET memberd::member)
  return()
endif()

foreach(example cache workers)
  add_executable(example_${example} ${PROJECT_SOURCE_DIR}/membership/examples/join/${example}.cpp)
  target_link_libraries(example_${example} PRIVATE memberd::testing)
endforeach()
add_dependencies(member_tests example_cache example_workers)
add_dependencies(subject_embedded example_cache example_workers)

# The tests of embedded members again, under a locale with separators. ThreadSanitizer leaves members without a limit on messages.
if(NOT MEMBERD_SANITIZE STREQUAL "thread")
  set(with_separators ${CMAKE_COMMAND} -E env MEMBERD_TEST_SEPARATORS=1 $<TARGET_FILE:member_tests>)
  memberd_add_command(net locale 210 ${with_separators} --gtest_filter=-*DeathTest.*)  # GoogleTest's own flag for these would get separators.
endif()

# The program of MEMBER.md, and the driven one of CPP.md. The test says where the cluster is, and where its keys are.
set(text "")
foreach(page MEMBER.md reference/CPP.md)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/docs/${page})
  file(READ ${PROJECT_SOURCE_DIR}/docs/${page} page_text)
  string(APPEND text "${page_text}")
endforeach()
string(REPLACE "\"store-1:7747\"" "std::getenv(\"SEED\")" text "${text}")
string(REPLACE "\"/etc/memberd/keys\"" "std::getenv(\"KEYS\")" text "${text}")
string(REGEX MATCH "```cpp\n([^`]*)```.*```cpp\n([^`]*driven = true[^`]*)```" examples "${text}")
foreach(number 1 2)
  file(CONFIGURE OUTPUT ${CMAKE_CURRENT_BINARY_DIR}/member_example_${number}.cpp CONTENT "${CMAKE_MATCH_${number}}" @ONLY)
  add_executable(member_example_${number} ${CMAKE_CURRENT_BINARY_DIR}/member_example_${number}.cpp)
  target_link_libraries(member_example_${number} PRIVATE memberd::member)
endforeach()

memberd_add_script(net member-page 2 net/member_page_test.py ${memberd} ${memberctl} $<TARGET_FILE:member_example_1> $<TARGET_FILE:member_example_2>)
