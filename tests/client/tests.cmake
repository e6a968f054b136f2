add_executable(picker_traces ${here}/programs/picker_traces.cpp ${PROJECT_SOURCE_DIR}/detector/base/random.cpp)
target_link_libraries(picker_traces PRIVATE memberd::client memberd_options)
add_dependencies(unit_tests picker_traces)
add_executable(guest ${here}/programs/guest.cpp)
target_link_libraries(guest PRIVATE memberd::client)

# Both C++ programs of LIBRARIES.md, so that a test can run exactly what people copy.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/docs/LIBRARIES.md)
file(READ ${PROJECT_SOURCE_DIR}/docs/LIBRARIES.md text)
string(REGEX MATCH "```cpp\n([^`]*)```.*```cpp\n([^`]*)```" examples "${text}")
file(CONFIGURE OUTPUT ${CMAKE_CURRENT_BINARY_DIR}/subscriber_example.cpp CONTENT "${CMAKE_MATCH_1}" @ONLY)
file(CONFIGURE OUTPUT ${CMAKE_CURRENT_BINARY_DIR}/service_example.cpp CONTENT "${CMAKE_MATCH_2}" @ONLY)
foreach(example subscriber_example service_example)
  memberd_add_program(${example} ${CMAKE_CURRENT_BINARY_DIR}/${example}.cpp)
endforeach()

find_library(LIBEVENT_PTHREADS event_pthreads)  # Part of libevent-dev, which a build for another architecture lacks.
if(LIBEVENT_PTHREADS)
  add_executable(example_http_cache ${PROJECT_SOURCE_DIR}/membership/examples/http_cache/main.cpp)
  target_link_libraries(example_http_cache PRIVATE memberd::client memberd_options ${LIBEVENT_EXTRA} ${LIBEVENT_CORE} ${LIBEVENT_PTHREADS})
  memberd_add_script(net http-cache 4 net/http_cache_test.py ${memberd} $<TARGET_FILE:example_http_cache>)
endif()

memberd_add_script(unit python-client 1 unit/python_client_test.py)
memberd_add_script(unit python-members 4 unit/python_members_test.py)
memberd_add_script(unit python-versions 1 unit/python_versions_test.py)
memberd_add_script(unit picker-traces 1 unit/picker_traces_test.py $<TARGET_FILE:picker_traces>)

memberd_add_script(net clients 20 net/clients_test.py ${memberd} $<TARGET_FILE:service_example>)
memberd_add_script(net subscribers 6 net/subscribers_test.py ${memberd} ${memberctl} $<TARGET_FILE:subscriber_example>)
memberd_add_script(net python-follow 14 net/python_follow_test.py ${memberd} ${memberctl})
memberd_add_script(net python-exit 65 net/python_exit_test.py ${memberd} ${memberctl})
memberd_add_script(net host-process 15 net/host_process_test.py ${memberd} $<TARGET_FILE:guest>)
memberd_add_script(net pick-near 2 net/pick_near_test.py ${memberd})

if(TARGET subscriber_probe)
  add_dependencies(system_test_programs subscriber_probe)
endif()
memberd_add_script(system debian-python 150 system/debian_python_test.py ${debian_python} ${memberd} ${memberctl})
memberd_add_script(system promises 60 system/promises_test.py ${programs} ${go})
memberd_add_script(system go 440 system/go_test.py ${programs} ${go} Module)
memberd_add_script(system go-guide 25 system/go_test.py ${programs} ${go} Guide)
memberd_add_script(system values 140 system/values_test.py ${programs} ${go})
memberd_add_script(system go-programs 65 system/go_programs_test.py ${programs} ${go})
memberd_add_script(system examples 35 system/examples_test.py ${memberd} ${memberctl})  # with npm and Maven Central
memberd_add_script(system go-subscriber 20 system/go_subscriber_test.py ${memberd} ${memberctl} ${go})

add_executable(aging_program EXCLUDE_FROM_ALL ${here}/programs/aging_program.cpp)
target_link_libraries(aging_program PRIVATE memberd::client memberd_options)
if(is_release_build)  # The ceilings of memory hold only for optimised programs.
  add_dependencies(system_test_programs aging_program)
  memberd_add_script(system aged-pods 80 system/aged_programs_test.py ${programs} ${go} -k pods)
  memberd_add_script(system aged-restarts 45 system/aged_programs_test.py ${programs} ${go} -k restarts)
endif()
