memberd_add_script(net maintenance 20 net/maintenance_test.py ${memberctl} ${memberd})
memberd_add_script(net can-go 180 net/can_go_test.py ${memberctl} ${memberd})
memberd_add_script(net cordons 35 net/cordons_test.py ${memberctl} ${memberd})
memberd_add_script(net ephemeral 55 net/ephemeral_test.py ${memberd} ${memberctl})

memberd_add_script(system cordons 20 system/cordons_test.py ${programs})
memberd_add_script(system life-cycle 80 system/life_cycle_test.py ${memberd} ${memberctl} --seed 1 --changes 16)
memberd_add_script(system long-partition 40 system/long_partition_test.py ${memberd} ${memberctl})
memberd_add_script(system rolling-reboot 30 system/rolling_reboot_test.py ${memberctl} ${memberd} ${haproxy_servers})

if(NOT is_release_build)
  return()
endif()

memberd_add_script(system old-cluster 180 system/old_cluster_test.py ${memberd} ${memberctl})
memberd_add_script(system fleet 250 system/fleet_test.py ${CMAKE_BINARY_DIR})

memberd_add_script(slow life-cycle-long 1200 system/life_cycle_test.py ${memberd} ${memberctl})
