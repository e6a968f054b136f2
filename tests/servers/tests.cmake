memberd_add_script(net consul-register net/consul_register_test.py ${memberd})
memberd_needs_packages(net:consul-register openssl)

memberd_add_system_test(web 170 system/web_test.py ${memberd})
memberd_add_ci_system_test(member-list 20 system/member_list_test.py)
memberd_add_ci_system_test(key-lookup 25 system/key_lookup_test.py ${memberd} ${memberctl})
memberd_add_ci_system_test(page-state 50 system/page_state_test.py ${memberd} ${memberctl})
memberd_add_ci_system_test(haproxy 10 system/haproxy_test.py ${memberd} ${memberctl} ${haproxy_servers})
memberd_add_system_test(haproxy-ring 70 system/haproxy_ring_test.py ${memberd} ${memberctl})
memberd_add_system_test(prometheus-share 60 system/prometheus_share_test.py ${memberd} ${memberctl})
memberd_add_system_test(grpc-dns 5 system/grpc_dns_test.py ${memberd})

if(NOT is_release_build)
  return()
endif()

memberd_add_slow_script(consul 3600 slow/consul_test.py ${memberd})
memberd_add_slow_script(consul-api 3600 slow/consul_api_test.py ${memberd} ${CMAKE_BINARY_DIR}/consul-api)
set_tests_properties(system:consul-api PROPERTIES RUN_SERIAL ON)
