memberd_add_script(net status 40 net/status_test.py ${memberctl} ${memberd})
memberd_add_script(net screens 20 net/screens_test.py ${memberctl} ${memberd})
if(TARGET memberd::member)  # keep_endings needs it.
  memberd_add_script(net declared-services 60 net/declared_services_test.py ${memberd} ${memberctl} $<TARGET_FILE:service_example>
                     $<TARGET_FILE:keep_endings>)
endif()
memberd_add_script(net repeated-kills 25 net/repeated_kills_test.py ${memberd} ${memberctl})
memberd_add_script(net silent-split 65 net/peer_faults_test.py ${memberd} ${memberctl} Split)
memberd_add_script(net refused-copy 65 net/peer_faults_test.py ${memberd} ${memberctl} Copy)

memberd_add_script(system connections 60 system/connections_test.py ${programs})
memberd_add_script(system declared-units 110 system/declared_units_test.py ${programs})
memberd_add_script(system obstacles 150 system/obstacles_test.py ${programs})
memberd_add_script(system no-false-obstacles 170 system/obstacles_test.py ${programs} upgrade_reboots_and_moves_raise_no_warning)
if(is_release_build)
  memberd_needs_last_release(system:no-false-obstacles)
endif()
memberd_add_script(system reboots 20 system/reboots_test.py ${programs})
memberd_add_script(system lasting-errors 40 system/lasting_errors_test.py ${programs})
