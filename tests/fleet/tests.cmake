memberd_add_script(net maintenance net/maintenance_test.py ${memberctl} ${memberd})
memberd_add_script(net can-go net/can_go_test.py ${memberctl} ${memberd})
memberd_mark_release(net:can-go)
memberd_add_script(net cordons net/cordons_test.py ${memberctl} ${memberd})
memberd_add_script(net ephemeral net/ephemeral_test.py ${memberd} ${memberctl})
memberd_mark_release(net:cordons net:ephemeral)
set_tests_properties(net:ephemeral net:maintenance net:cordons PROPERTIES COST 65)  # They wait for a minute, so they begin early.

memberd_add_ci_system_test(cordons 20 system/cordons_test.py ${programs})
memberd_add_ci_system_test(life-cycle 60 system/life_cycle_test.py ${memberd} ${memberctl} --seed 1 --changes 16)
memberd_add_ci_system_test(long-partition 70 system/long_partition_test.py ${memberd} ${memberctl})
memberd_add_ci_system_test(rolling-reboot 25 system/rolling_reboot_test.py ${memberctl} ${memberd} ${haproxy_servers})

if(NOT is_release_build)
  return()
endif()

memberd_add_system_test(old-cluster 240 system/old_cluster_test.py ${memberd} ${memberctl})
memberd_add_system_test(fleet 400 system/fleet_test.py ${CMAKE_BINARY_DIR})

memberd_add_slow_script(life-cycle-long 3600 system/life_cycle_test.py ${memberd} ${memberctl})
