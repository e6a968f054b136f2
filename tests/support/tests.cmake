# The tests that need root or other programs. Included by tests/CMakeLists.txt.
#
#   label system   CI runs these on a release build, several at once and beside compilers. They need only root and Debian's
#                  packages (cli/packaging/packages.sh), and some need micromamba or the Go module proxy.
#                  One that can't run has failed.
#   label slow     `tests/run --all` adds these, on the same build. They take long, need a quiet machine, or use other registries.
#   label model    `tests/run --all` adds these too, with the lowest priority. They only compute, so load can't change their results.
set(memberd $<TARGET_FILE:memberd>)
set(memberctl $<TARGET_FILE:memberctl>)
set(programs $<TARGET_FILE_DIR:memberctl>)
set(haproxy_servers ${PROJECT_SOURCE_DIR}/cli/packaging/examples/haproxy-servers)

# What the preset `system` builds.
add_custom_target(system_test_programs)
add_dependencies(system_test_programs memberd memberctl memberd_testing end_unit lease_holder pod_server print_owners size_follower)
pkg_check_modules(LIBPQ QUIET IMPORTED_TARGET libpq)  # Without it, system:history fails.
if(LIBPQ_FOUND)
  add_executable(history_appender EXCLUDE_FROM_ALL sharding/programs/history_appender.cpp)
  target_link_libraries(history_appender PRIVATE memberd::client memberd_options nlohmann_json::nlohmann_json PkgConfig::LIBPQ)
  add_dependencies(system_test_programs history_appender)
endif()

# `seconds` is about how long it takes. The longest begin first.
function(memberd_add_system_test name seconds script)
  add_test(NAME system:${name} COMMAND ${MEMBERD_PYTHON} ${here}/${script} ${ARGN})
  set_tests_properties(system:${name} PROPERTIES LABELS system COST ${seconds} TIMEOUT 1200)
endfunction()

function(memberd_add_slow_test name timeout)
  add_test(NAME system:${name} COMMAND ${ARGN})
  set_tests_properties(system:${name} PROPERTIES LABELS slow TIMEOUT ${timeout} SKIP_RETURN_CODE 77)
endfunction()

function(memberd_add_slow_script name timeout script)
  memberd_add_slow_test(${name} ${timeout} ${MEMBERD_PYTHON} ${here}/${script} ${ARGN})
endfunction()

function(memberd_add_model name)
  add_test(NAME system:${name} COMMAND ${ARGN})
  set_tests_properties(system:${name} PROPERTIES LABELS model TIMEOUT 14400)
endfunction()

# Machines with systemd.
memberd_add_system_test(unit-failover 400 failover/system/unit_failover_test.py ${programs})
memberd_add_system_test(unhealthy-units 150 failover/system/unhealthy_units_test.py ${programs})
memberd_add_system_test(declared-units 150 status/system/declared_units_test.py ${programs})
memberd_add_system_test(unit-actions 80 failover/system/unit_actions_test.py ${programs})
memberd_add_system_test(mount-units 100 failover/system/mount_units_test.py ${programs})
memberd_add_system_test(hot-units 300 failover/system/hot_units_test.py ${programs})
memberd_add_system_test(redis-history 180 failover/system/redis_history_test.py ${programs} 13228 237 1652)
memberd_add_system_test(sentinel 100 failover/system/sentinel_test.py ${programs})
memberd_add_system_test(postgres 80 failover/system/postgres_test.py ${programs})
memberd_add_system_test(standbys 140 failover/system/standbys_test.py ${programs})
memberd_add_system_test(key-rotation 40 security/system/key_rotation_test.py ${programs})
memberd_add_system_test(invite 60 security/system/invite_test.py ${programs})
memberd_add_system_test(cordons 20 fleet/system/cordons_test.py ${programs})
memberd_add_system_test(service-units 35 services/system/service_units_test.py ${programs})
memberd_add_system_test(unit-states 60 services/system/unit_states_test.py ${programs})
memberd_add_system_test(unit-end 25 failover/system/unit_end_test.py $<TARGET_FILE:end_unit>)
memberd_add_system_test(run-under-systemd 60 failover/system/run_under_systemd_test.py ${programs})

# What strangers and local users can't do.
memberd_add_system_test(security 10 security/system/security_test.py ${programs})
memberd_add_system_test(large-inputs 60 agent/system/large_inputs_test.py ${programs})

# Networks and their faults.
memberd_add_system_test(network 180 agent/system/network_test.py ${memberd})
memberd_add_system_test(links 40 gossip/system/links_test.py ${memberd} ${memberctl})
memberd_add_system_test(partial-partition 60 gossip/system/links_test.py ${memberd} ${memberctl} partial)
memberd_add_system_test(switches 60 gossip/system/switches_test.py ${memberd})
memberd_add_system_test(life-cycle 60 fleet/system/life_cycle_test.py ${memberd} ${memberctl} --seed 1 --changes 16)
memberd_add_system_test(long-partition 70 fleet/system/long_partition_test.py ${memberd} ${memberctl})
memberd_add_system_test(new-machine 20 agent/system/new_machine_test.py ${memberd} ${memberctl})
memberd_add_system_test(run-each 45 cli/net/run_each_test.py ${memberd} ${memberctl} --machines 5 --lines 100 --kills 20)
memberd_add_system_test(chat 100 sharding/system/chat_test.py ${memberd})
memberd_add_system_test(database 120 sharding/system/database_test.py ${memberd})
memberd_add_system_test(database-failover 20 sharding/system/database_failover_test.py ${memberd})
memberd_add_system_test(alarms 110 sharding/system/alarms_test.py ${memberd})
memberd_add_system_test(deletion 50 sharding/system/deletion_test.py ${memberd})
memberd_add_system_test(released-chat 5 compat/system/released_chat_test.py ${memberd})
memberd_add_system_test(released-formats 70 compat/system/released_formats_test.py ${programs})
memberd_add_system_test(pods 65 packaging/system/pods_test.py ${programs} $<TARGET_FILE:pod_server>)
memberd_add_system_test(history 90 sharding/system/shard_history_test.py ${programs})
memberd_add_system_test(history-unfenced 40 sharding/system/shard_history_test.py ${programs} --without-version-check)
memberd_add_system_test(history-alarms-postgresql 80 sharding/system/shard_history_test.py ${programs} --alarms postgresql)
memberd_add_system_test(history-alarms-sqlite 70 sharding/system/shard_history_test.py ${programs} --alarms sqlite)
memberd_add_system_test(history-alarms-separate-commit 10 sharding/system/shard_history_test.py ${programs} --alarms separate-commit)
memberd_add_system_test(history-alarms-unsaved-effects 25 sharding/system/shard_history_test.py ${programs} --alarms unsaved-effects)
memberd_add_system_test(zones 25 cli/system/zones_test.py ${memberd} ${memberctl})
memberd_add_system_test(icmp 5 gossip/system/icmp_test.py ${memberd})
memberd_add_system_test(addresses 10 services/net/run_service_test.py ${memberd} ${memberctl} --addresses)
memberd_add_system_test(data-disk 5 agent/system/data_disk_test.py ${memberd} ${memberctl})

# Leases, with real etcd and Redis.
memberd_add_system_test(run-once-etcd 100 failover/net/run_test.py ${memberctl} --etcd $<TARGET_FILE:lease_holder>)
memberd_add_system_test(run-active 100 failover/system/run_active_test.py ${memberd} ${memberctl})
memberd_add_system_test(store-away 90 failover/net/store_away_test.py ${memberctl} ${memberd} --etcd)
memberd_add_system_test(lock-once 100 failover/system/lock_once_test.py ${memberd} ${memberctl})
memberd_add_system_test(logins 50 failover/net/run_test.py ${memberctl} --logins)
memberd_add_system_test(store-setup 150 failover/system/store_test.py ${programs} --only Setup)
memberd_add_system_test(store-restore 220 failover/system/store_test.py ${programs} --only Restore)
memberd_add_system_test(run-as-root 60 failover/system/run_as_root_test.py ${memberctl})
memberd_add_system_test(redis 300 failover/system/redis_test.py ${programs})
memberd_add_system_test(redis-valkey 120 failover/system/redis_test.py ${programs} ${CMAKE_BINARY_DIR}/system/valkey PlainServers
                        Commands.test_a_move_and_a_signal_lose_no_write
                        Commands.test_a_stop_saves_a_server_that_refuses_the_driver_and_a_wiped_one_is_not_promoted)
memberd_add_system_test(bucket 100 failover/system/bucket_test.py ${memberctl} ${memberd})

# keep() and shard() under Python's servers: those of Debian, and their current releases from PyPI.
set(asgi_servers ${CMAKE_BINARY_DIR}/system/asgi-servers)
memberd_add_system_test(asgi-conformance 250 sharding/system/asgi_conformance_test.py ${memberd} ${asgi_servers})
memberd_add_system_test(python-hosts 60 sharding/system/asgi_hosts_test.py ${memberd} ${memberctl} ${asgi_servers})
memberd_add_system_test(python-names 5 compat/system/python_names_test.py)
memberd_add_system_test(forward-admission 35 sharding/system/forward_admission_test.py ${memberd})
memberd_add_system_test(forward 25 sharding/system/forward_test.py ${memberd})
memberd_add_system_test(sharding-guide 110 sharding/system/sharding_guide_test.py ${memberd})
memberd_add_system_test(alarm-guide 15 sharding/system/alarm_guide_test.py ${memberd})
memberd_add_system_test(python-servers 100 sharding/system/keep_under_servers_test.py ${memberd} ${memberctl})

# The Go module, with the oldest Go that it supports.
set(go ${CMAKE_BINARY_DIR}/system/go)
memberd_add_system_test(go 200 client/system/go_test.py ${programs} ${go})
memberd_add_system_test(go-programs 50 client/system/go_programs_test.py ${programs} ${go})
memberd_add_system_test(same-owners 45 ring/system/same_owners_test.py ${programs} $<TARGET_FILE:print_owners> ${go})

# What users and other programs see: the web page in Chromium, alerts in Prometheus, DNS and HAProxy.
memberd_add_system_test(web 170 servers/system/web_test.py ${memberd})
memberd_add_system_test(haproxy 10 servers/system/haproxy_test.py ${memberd} ${memberctl} ${haproxy_servers})
memberd_add_system_test(haproxy-ring 70 servers/system/haproxy_ring_test.py ${memberd} ${memberctl})
memberd_add_system_test(grpc-dns 5 servers/system/grpc_dns_test.py ${memberd})
memberd_add_system_test(examples 80 client/system/examples_test.py ${memberd} ${memberctl})  # with npm and Maven Central
memberd_add_system_test(go-subscriber 20 client/system/go_subscriber_test.py ${memberd} ${memberctl} ${CMAKE_BINARY_DIR}/system/go)
memberd_add_system_test(rolling-reboot 25 fleet/system/rolling_reboot_test.py ${memberctl} ${memberd} ${haproxy_servers})

# The other tests need a release build: they make packages of it, or would take hours without optimisation.
if(NOT CMAKE_BUILD_TYPE MATCHES "Rel")
  return()
endif()

memberd_add_system_test(large-cluster 150 agent/system/large_cluster_test.py ${programs} ${go})
memberd_add_system_test(small-group 80 gossip/system/small_group_test.py ${programs})

# The packages.
memberd_add_system_test(packages 250 packaging/system/package_test.py ${CMAKE_BINARY_DIR})
memberd_add_system_test(first-cluster 250 packaging/system/first_cluster_test.py ${CMAKE_BINARY_DIR})
memberd_add_system_test(fleet 400 fleet/system/fleet_test.py ${CMAKE_BINARY_DIR})
memberd_add_system_test(hardening 30 packaging/system/hardening_test.py ${CMAKE_BINARY_DIR})
memberd_add_system_test(wheel 70 packaging/system/wheel_test.py ${programs})
memberd_add_system_test(old-glibc 130 packaging/system/old_glibc_test.py ${programs})  # with conda-forge and PyPI
memberd_add_system_test(package-upgrade 500 compat/system/package_upgrade_test.py ${CMAKE_BINARY_DIR})
set_tests_properties(system:package-upgrade PROPERTIES TIMEOUT 2400)  # It first builds the latest release.
# This begins late, when system:package-upgrade has built the release for both.
memberd_add_system_test(go-released 45 compat/system/go_released_test.py ${CMAKE_BINARY_DIR} ${go})
set_tests_properties(system:go-released PROPERTIES TIMEOUT 2400)

# What the build preset `slow` builds.
add_custom_target(slow_test_programs)
add_dependencies(slow_test_programs system_test_programs member_tests turmoil_tests kv_store failing_calls
                 failover_model fast_takeover_model handoff_model rotation_model supervisor_model)

# The random lease tests of unit_tests. With optimisation, all of that program would take long to compile.
memberd_add_program(turmoil_tests EXCLUDE_FROM_ALL failover/unit/lease_turmoil_test.cpp failover/unit/once_test.cpp failover/unit/fast_takeover_test.cpp
                    support/unit/failover_town.cpp)
target_link_libraries(turmoil_tests PRIVATE GTest::gtest GTest::gmock GTest::gtest_main)
memberd_compile_for_speed(turmoil_tests)

memberd_add_slow_script(wheel-debians 1800 packaging/system/wheel_test.py ${programs} --debians ${CMAKE_BINARY_DIR}/system/wheel)
# Patroni beside a lease store that gets full: this takes much CPU time and memory.
memberd_add_slow_script(store-disks 1800 failover/system/store_test.py ${programs} --only Disks)
# A benchmark, which needs a quiet machine.
memberd_add_slow_script(costly-logins 300 failover/net/run_test.py ${memberctl} --logins --costly)
set_tests_properties(system:costly-logins PROPERTIES RUN_SERIAL ON)

# Many faults, or many agents.
memberd_add_slow_test(kv 900 ${kv} --members 6 --faults 50 --keys 5000 ${half_in_cpp})
memberd_add_slow_test(kv-copies 600 ${kv} --members 5 --faults 9 --keys 500 --only kill,kill-member --break copies)
memberd_add_slow_test(kv-hand-over 600 ${kv} --members 5 --faults 9 --keys 500 --only kill,drain --break hand-over)
memberd_add_slow_script(chat-unfenced 300 sharding/system/chat_test.py ${memberd} --break fencing --faults partition)
memberd_add_slow_script(chat-write-behind 300 sharding/system/chat_test.py ${memberd} --break write-through --faults kill)
memberd_add_slow_test(keep 300 ${CMAKE_COMMAND} -E env KEEP_FAULTS=50 KEEP_KEYS=5000 $<TARGET_FILE:member_tests> --gtest_filter=Keep.*)
memberd_add_slow_test(scarcity-whole 300 ${scarcity})
memberd_add_slow_script(crowd 300 gossip/slow/crowd_test.py ${programs} 200)
set_tests_properties(system:crowd PROPERTIES RUN_SERIAL ON)

# The complete models. The last one has a million faults, 10,000 due times of a job, and four hours with short pauses.
foreach(store etcd bucket)
  memberd_add_model(failover-model-${store} failover_model ${store})
  memberd_add_model(failover-rules-${store} failover_model ${store} --rules)
endforeach()
memberd_add_model(supervisor-model supervisor_model)
memberd_add_model(handoff-model handoff_model)
memberd_add_model(group-commit-model ${MEMBERD_PYTHON} ${PROJECT_SOURCE_DIR}/tests/sharding/unit/group_commit_test.py --all)
memberd_add_model(rotation-model rotation_model)
memberd_add_model(fast-takeover-model fast_takeover_model)
memberd_add_model(failover-turmoil turmoil_tests --gtest_filter=LeaseTurmoil.*:Once.*:FastTakeover.*)
set_tests_properties(system:failover-turmoil PROPERTIES ENVIRONMENT "MEMBERD_TURMOILS=5500;MEMBERD_DUE_TIMES=10000;MEMBERD_HOURS=4")

# These build memberd again: released versions, for another system, or as a part of another project.
memberd_add_slow_script(old-waiter 1800 compat/slow/old_waiter_test.py ${CMAKE_BINARY_DIR}/released)
memberd_add_slow_script(upgrade 1800 compat/slow/upgrade_test.py ${memberd} ${memberctl} ${CMAKE_BINARY_DIR}/released)
set_tests_properties(system:upgrade system:old-waiter PROPERTIES RESOURCE_LOCK released)
memberd_add_slow_script(cmake-project 900 packaging/slow/cmake_project_test.py ${CMAKE_COMMAND} ${CMAKE_CXX_COMPILER})
memberd_add_slow_script(readme 7200 packaging/slow/readme_test.py ${CMAKE_BINARY_DIR})
memberd_add_slow_script(debian13 3600 packaging/slow/debian13_test.py ${CMAKE_BINARY_DIR})
memberd_add_slow_script(new-systemd 1200 failover/slow/new_systemd_test.py ${programs} ${CMAKE_BINARY_DIR}/system/trixie-machine)
memberd_add_slow_script(image 1200 packaging/slow/image_test.py ${CMAKE_BINARY_DIR})
memberd_add_slow_script(arm64 3600 packaging/slow/arm64_test.py ${CMAKE_BINARY_DIR})

# These need other languages or registries. etcd has the versions of Debian 13 and of its latest release, and is upgraded between them.
memberd_add_slow_script(store-v3.5.16 1800 failover/system/store_test.py ${programs} ${CMAKE_BINARY_DIR}/etcd v3.5.16 v3.6.17)
memberd_add_slow_script(store-v3.6.17 1800 failover/system/store_test.py ${programs} ${CMAKE_BINARY_DIR}/etcd v3.6.17)
memberd_add_slow_script(kubernetes 1800 packaging/slow/kubernetes_test.py ${programs} ${CMAKE_BINARY_DIR}/kubernetes)
memberd_add_slow_script(bucket-servers 900 failover/slow/bucket_servers_test.py ${memberctl} ${memberd})
memberd_add_slow_script(redis-history-long 10800 failover/system/redis_history_test.py ${programs} 2000-2159)
memberd_add_slow_script(history-long-postgresql 7200 sharding/system/shard_history_test.py ${programs} --alarms postgresql --faults 200 --pause 0.2)
memberd_add_slow_script(history-long-sqlite 7200 sharding/system/shard_history_test.py ${programs} --alarms sqlite --faults 200 --pause 0.2)
memberd_add_slow_script(hot-units-valkey 1200 failover/system/hot_units_test.py ${programs} ${CMAKE_BINARY_DIR}/system/valkey)
memberd_add_slow_script(pip-online 300 packaging/net/pip_test.py ${PROJECT_VERSION} --online)
memberd_add_slow_script(life-cycle-long 3600 fleet/system/life_cycle_test.py ${memberd} ${memberctl})
memberd_add_slow_script(consul 3600 servers/slow/consul_test.py ${memberd})
memberd_add_slow_script(consul-api 3600 servers/slow/consul_api_test.py ${memberd} ${CMAKE_BINARY_DIR}/consul-api)

set_tests_properties(system:readme system:debian13 system:image system:store-v3.5.16 system:store-v3.6.17 system:bucket-servers
                     system:kubernetes system:consul-api PROPERTIES RUN_SERIAL ON)
# These compile for minutes. Four at once would starve the tests beside them.
set_tests_properties(system:arm64 system:cmake-project system:upgrade system:old-waiter PROPERTIES PROCESSORS 2)
