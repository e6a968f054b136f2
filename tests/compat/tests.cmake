memberd_add_script(net released-libraries 40 net/released_libraries_test.py ${memberd} ${compiler} ${CMAKE_BINARY_DIR}/released-libraries COMPUTES)

if(TARGET memberd::member)
  # The examples of the last release.
  file(GLOB sources CONFIGURE_DEPENDS ${here}/programs/released/*.cpp)
  find_library(LIBEVENT_PTHREADS event_pthreads)  # Part of libevent-dev, which a build for another architecture lacks.
  if(NOT LIBEVENT_PTHREADS)
    list(FILTER sources EXCLUDE REGEX "/http_cache\\.cpp$")
  endif()
  foreach(source ${sources})
    string(REGEX REPLACE ".*/([^/]*)\\.cpp$" "released_\\1" program ${source})
    add_executable(${program} ${source})
    list(APPEND released_programs ${program})
    if(program STREQUAL "released_http_cache")
      target_link_libraries(${program} PRIVATE memberd::client ${LIBEVENT_EXTRA} ${LIBEVENT_CORE} ${LIBEVENT_PTHREADS})
      memberd_add_command(net ${program} 4 ${MEMBERD_PYTHON} ${here}/../client/net/http_cache_test.py ${memberd} $<TARGET_FILE:${program}>)
    else()
      target_link_libraries(${program} PRIVATE memberd::testing)
    endif()
  endforeach()
  memberd_add_script(net released 7 net/released_test.py ${memberd} ${programs})
  memberd_needs_programs(net:released ${released_programs})

  if(MEMBERD_SANITIZE)
    set(sanitize_flag -fsanitize=${MEMBERD_SANITIZE})
  endif()
  # Builds an application with the installed client package.
  memberd_add_command(net find_package 30 ${here}/programs/find_package_example/run ${CMAKE_COMMAND} ${CMAKE_BINARY_DIR} ${compiler}
                      ${sanitize_flag} ALONE)
  memberd_needs_programs(net:find_package memberd_join memberd_testing)
endif()

memberd_add_script(system released-chat 4 system/released_chat_test.py ${memberd})
memberd_add_script(system released-formats 120 system/released_formats_test.py ${programs})
memberd_add_script(system python-names 4 system/python_names_test.py)

if(NOT is_release_build)
  return()
endif()

memberd_add_script(system last-release 210 system/release_build.py ALONE)
set_property(TEST system:last-release PROPERTY FIXTURES_SETUP system:last-release)
memberd_add_script(system package-upgrade 140 system/package_upgrade_test.py ${CMAKE_BINARY_DIR})
memberd_add_script(system go-released 110 system/go_released_test.py ${CMAKE_BINARY_DIR} ${go})
memberd_add_script(system pair-return 65 system/pair_return_test.py ${memberd})
memberd_add_script(system agreement 80 system/agreement_test.py ${memberd} ${memberctl})
memberd_add_script(system full-history 240 system/full_history_test.py ${programs} ALONE)  # It builds 0.11.0.
memberd_add_script(system rolling-upgrade 150 system/rolling_upgrade_test.py ${programs})
memberd_add_script(system recipe-upgrade 130 system/recipe_upgrade_test.py ${programs})
memberd_add_script(system run-each-mix 50 system/run_each_mix_test.py ${programs})
memberd_add_script(system shared-jobs 25 system/shared_jobs_test.py ${memberctl})

memberd_add_script(slow mixed-return 800 slow/mixed_return_test.py ${memberd})
memberd_add_script(slow upgrade 600 slow/upgrade_test.py ${programs})
memberd_needs_last_release(system:package-upgrade system:go-released system:pair-return system:agreement system:rolling-upgrade
                           system:recipe-upgrade system:run-each-mix system:shared-jobs system:mixed-return system:upgrade)
