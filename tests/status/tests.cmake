memberd_add_script(net status net/status_test.py ${memberctl} ${memberd})
memberd_mark_long(net:status)
memberd_add_script(net screens net/screens_test.py ${memberctl} ${memberd})
set_tests_properties(net:status PROPERTIES COST 85)  # It mostly waits, so it begins early.
if(TARGET memberd::member)  # keep_endings needs it.
  memberd_add_script(net declared-services net/declared_services_test.py ${memberd} ${memberctl} $<TARGET_FILE:service_example>
                     $<TARGET_FILE:keep_endings>)
  set_tests_properties(net:declared-services PROPERTIES COST 85)
  memberd_add_script(net declared-services-short net/declared_services_test.py ${memberd} ${memberctl} $<TARGET_FILE:service_example>
                     $<TARGET_FILE:keep_endings> test_an_instance_is_missing_until_its_file_is_removed)
  memberd_mark_long(net:declared-services-short)
  memberd_mark_release(net:declared-services)
endif()
memberd_add_script(net repeated-kills net/repeated_kills_test.py ${memberd} ${memberctl})
memberd_mark_release(net:repeated-kills)
memberd_add_script(net silent-split net/peer_faults_test.py ${memberd} ${memberctl} Split)
memberd_add_script(net refused-copy net/peer_faults_test.py ${memberd} ${memberctl} Copy)
set_tests_properties(net:silent-split net:refused-copy PROPERTIES COST 75)  # They wait for a minute, so they begin early.
memberd_mark_release(net:silent-split net:refused-copy)

memberd_add_ci_system_test(connections 70 system/connections_test.py ${programs})
memberd_add_system_test(declared-units 150 system/declared_units_test.py ${programs})
memberd_add_ci_system_test(obstacles 70 system/obstacles_test.py ${programs})
memberd_add_system_test(no-false-obstacles 190 system/obstacles_test.py ${programs} upgrade_reboots_and_moves_raise_no_warning)
memberd_add_ci_system_test(reboots 25 system/reboots_test.py ${programs})
memberd_add_ci_system_test(lasting-errors 30 system/lasting_errors_test.py ${programs})
