memberd_add_command(unit reference-pages ${MEMBERD_PYTHON} ${PROJECT_SOURCE_DIR}/cli/packaging/man/reference.py ${PROJECT_BINARY_DIR} --check)
add_dependencies(subject_cli memberctl)
memberd_add_script(unit memberd-help unit/memberd_help_test.py ${memberd})

memberd_add_script(net members-at-start net/members_at_start_test.py ${memberd} ${memberctl})
memberd_add_script(net setup net/setup_test.py ${memberd} ${memberctl})
memberd_add_script(net ignored-signals net/ignored_signals_test.py ${memberd} ${memberctl})
memberd_add_script(net run-each net/run_each_test.py ${memberd} ${memberctl})
memberd_mark_long(net:run-each)

memberd_add_ci_system_test(first-half-hour 300 system/first_half_hour_test.py ${PROJECT_BINARY_DIR} ${go})
memberd_add_system_test(quickstart 200 system/quickstart_test.py ${PROJECT_BINARY_DIR})
memberd_add_system_test(run-each 45 net/run_each_test.py ${memberd} ${memberctl} --machines 5 --lines 100 --kills 20)
memberd_add_ci_system_test(zones 25 system/zones_test.py ${memberd} ${memberctl})
