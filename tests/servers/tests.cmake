memberd_add_script(net consul-register 9 net/consul_register_test.py ${memberd})
memberd_needs_packages(net:consul-register openssl)

memberd_add_script(system web 160 system/web_test.py ${memberd})
memberd_add_script(system member-list 75 system/member_list_test.py)
memberd_add_script(system key-lookup 75 system/key_lookup_test.py ${memberd} ${memberctl})
memberd_add_script(system page-state 200 system/page_state_test.py ${memberd} ${memberctl})
memberd_add_script(system haproxy 7 system/haproxy_test.py ${memberd} ${memberctl} ${haproxy_servers})
memberd_add_script(system haproxy-dns 13 system/haproxy_dns_test.py ${programs})
memberd_add_script(system haproxy-ring 75 system/haproxy_ring_test.py ${memberd} ${memberctl})
memberd_add_script(system prometheus-share 45 system/prometheus_share_test.py ${memberd} ${memberctl})
memberd_add_script(system grpc-dns 4 system/grpc_dns_test.py ${memberd})

if(NOT is_release_build)
  return()
endif()

memberd_add_script(slow consul 1200 slow/consul_test.py ${memberd})
memberd_add_script(slow consul-api 1200 slow/consul_api_test.py ${memberd} ${CMAKE_BINARY_DIR}/consul-api ALONE)
