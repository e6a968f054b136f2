memberd_add_command(sim rotation-model 1 $<TARGET_FILE:rotation_model> --quick)

memberd_add_script(net secrets 7 net/secrets_test.py ${memberd} ${memberctl})
memberd_add_script(net large-roster 4 net/large_roster_test.py ${memberd} ${memberctl})

memberd_add_script(system key-rotation 60 system/key_rotation_test.py ${programs})
memberd_add_script(system invite 50 system/invite_test.py ${programs})
memberd_add_script(system security 11 system/security_test.py ${programs})

if(NOT is_release_build)
  return()
endif()

memberd_add_command(model rotation-model 600 $<TARGET_FILE:rotation_model>)
add_dependencies(slow_test_programs rotation_model)
