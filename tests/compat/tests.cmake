set(arguments ${memberd} ${compiler} ${CMAKE_BINARY_DIR}/released-libraries)
memberd_add_script(net released-libraries net/released_libraries_test.py ${arguments})
memberd_add_script(net released-libraries-short net/released_libraries_test.py ${arguments} --short)
memberd_mark_release(net:released-libraries)
set_tests_properties(net:released-libraries net:released-libraries-short PROPERTIES RESOURCE_LOCK released-libraries)  # They share sources.
set_tests_properties(net:released-libraries PROPERTIES COST 60)  # It compiles a library, so it begins early.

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
    add_dependencies(subject_compat ${program})
    if(program STREQUAL "released_http_cache")
      target_link_libraries(${program} PRIVATE memberd::client ${LIBEVENT_EXTRA} ${LIBEVENT_CORE} ${LIBEVENT_PTHREADS})
      memberd_add_command(net ${program} ${MEMBERD_PYTHON} ${here}/../client/net/http_cache_test.py ${memberd} $<TARGET_FILE:${program}>)
      memberd_mark_long(net:${program})
    else()
      target_link_libraries(${program} PRIVATE memberd::testing)
    endif()
  endforeach()
  memberd_add_script(net released net/released_test.py ${memberd} ${programs})

  if(MEMBERD_SANITIZE)
    set(sanitize_flag -fsanitize=${MEMBERD_SANITIZE})
  endif()
  # Builds an application with the installed client package.
  add_dependencies(subject_compat memberd_join memberd_testing)
  memberd_add_command(net find_package ${here}/programs/find_package_example/run ${CMAKE_COMMAND} ${CMAKE_BINARY_DIR} ${compiler}
                      ${sanitize_flag})
  memberd_mark_long(net:released)
  memberd_mark_release(net:find_package)
  set_tests_properties(net:find_package PROPERTIES RUN_SERIAL ON)  # It compiles on all cores.
endif()

memberd_add_system_test(released-chat 5 system/released_chat_test.py ${memberd})
memberd_add_ci_system_test(released-formats 120 system/released_formats_test.py ${programs})
memberd_add_ci_system_test(python-names 5 system/python_names_test.py)

if(NOT is_release_build)
  return()
endif()

memberd_add_system_test(package-upgrade 500 system/package_upgrade_test.py ${CMAKE_BINARY_DIR})
memberd_add_system_test(go-released 45 system/go_released_test.py ${CMAKE_BINARY_DIR} ${go})
memberd_add_system_test(pair-return 140 system/pair_return_test.py ${memberd})
memberd_add_system_test(agreement 200 system/agreement_test.py ${memberd} ${memberctl})
memberd_add_system_test(full-history 60 system/full_history_test.py ${programs})
memberd_add_system_test(rolling-upgrade 40 system/rolling_upgrade_test.py ${programs})
memberd_add_system_test(recipe-upgrade 200 system/recipe_upgrade_test.py ${programs})
memberd_add_system_test(run-each-mix 40 system/run_each_mix_test.py ${programs})
memberd_add_system_test(shared-jobs 30 system/shared_jobs_test.py ${memberctl})
# The first of these to begin builds the release for all.
set_tests_properties(system:pair-return system:package-upgrade system:go-released system:agreement system:full-history
  system:rolling-upgrade system:recipe-upgrade system:run-each-mix system:shared-jobs PROPERTIES TIMEOUT 2400)

memberd_add_slow_script(mixed-return 2400 slow/mixed_return_test.py ${memberd})
memberd_add_slow_script(upgrade 1800 slow/upgrade_test.py ${programs})
set_tests_properties(system:upgrade PROPERTIES PROCESSORS 2)
