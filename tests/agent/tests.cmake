add_executable(size_follower EXCLUDE_FROM_ALL ${PROJECT_SOURCE_DIR}/chaos/size/followers/follower.cpp)  # for system:large-cluster
target_link_libraries(size_follower PRIVATE memberd::client memberd_options)
add_dependencies(system_test_programs size_follower)

memberd_add_script(net read-only-sockets 13 net/read_only_sockets_test.py ${memberd} ${memberctl})
memberd_add_script(net zmtp-greeting 6 net/zmtp_greeting_test.py ${memberd})
memberd_add_script(net boot 25 net/boot_test.py ${memberd} ${memberctl})
memberd_add_script(net restart 45 net/restart_test.py ${memberd} ${memberctl})
# A sanitizer has its own `new`, which the library can't refuse.
set(scarcity net/scarcity_test.py ${memberd} $<TARGET_FILE:failing_calls>)
if(MEMBERD_SANITIZE)
  list(APPEND scarcity --kinds thread,process,descriptor,disk)
endif()
if(NOT MEMBERD_SANITIZE STREQUAL "thread")
  memberd_add_script(net scarcity 30 ${scarcity} --passes 3 COMPUTES)
endif()

memberd_add_script(system large-inputs 40 system/large_inputs_test.py ${programs})
memberd_add_script(system network 190 system/network_test.py ${memberd})
memberd_add_script(system lost-address 40 system/lost_address_test.py ${programs})
memberd_add_script(system new-machine 25 system/new_machine_test.py ${memberd} ${memberctl})
memberd_add_script(system saved-files 40 system/saved_files_test.py ${memberd} ${memberctl})
memberd_add_script(system data-disk 3 system/data_disk_test.py ${memberd} ${memberctl})

if(NOT is_release_build)
  return()
endif()

memberd_add_script(system large-cluster 400 system/large_cluster_test.py ${programs} ${go})
memberd_add_script(system large-churn 50 system/large_churn_test.py ${programs})
memberd_add_script(system aged-history 200 system/aged_history_test.py ${programs})
memberd_add_script(system large-traffic 50 system/large_traffic_test.py ${programs})

memberd_add_script(slow scarcity-whole 100 ${scarcity})
add_dependencies(slow_test_programs failing_calls)
