# The libraries for programs that are members themselves. Included by membership/CMakeLists.txt, to whose folder paths are relative.

# What a program needs to join() a cluster, in one archive: installed as memberd::member.
#
# libzmq ends its process at some network errors, and takes a whole core while no descriptor is free. In our own programs, guards
# replace the functions that it calls, but no library may do that to its users. So this one has a copy of the static libzmq, which
# calls the guards by names of their own.
foreach(call accept accept4 close epoll_create1 getifaddrs getsockopt recv send)
  list(APPEND renamed --redefine-sym ${call}=memberd_${call})
  list(APPEND names ${call}=memberd_${call})
endforeach()
set(zmq ${CMAKE_CURRENT_BINARY_DIR}/libmemberd_zmq.a)
add_custom_command(OUTPUT ${zmq} DEPENDS ${MEMBERD_ZMQ_ARCHIVE} VERBATIM
                   COMMAND ${CMAKE_OBJCOPY} ${renamed} ${MEMBERD_ZMQ_ARCHIVE} ${zmq})
add_custom_target(memberd_zmq DEPENDS ${zmq})
add_library(memberd_named_guards OBJECT ../gossip/zmq/replaced/replaced_calls.cpp)
target_compile_definitions(memberd_named_guards PRIVATE ${names})
target_link_libraries(memberd_named_guards PRIVATE memberd_options)
foreach(part detector gossip transport member machine named_guards)
  list(APPEND parts $<TARGET_OBJECTS:memberd_${part}>)
endforeach()
add_library(memberd_join STATIC ${parts} $<$<TARGET_EXISTS:memberd_spdlog>:$<TARGET_OBJECTS:memberd_spdlog>>)
add_library(memberd::member ALIAS memberd_join)
set_target_properties(memberd_join PROPERTIES EXPORT_NAME member LINKER_LANGUAGE CXX)
add_dependencies(memberd_join memberd_zmq)
set(add_zmq "addlib libmemberd_zmq.a\n")
if(MEMBERD_SANITIZE STREQUAL "thread")
  # This sanitizer sees false races in libzmq, and can ignore only those of a shared library: see tests/tsan.supp.
  target_link_libraries(memberd_join PUBLIC zmq)
  set(add_zmq "")
endif()
# A script of ar can't quote a path, such as one with a space. So it names only files in its own folder.
file(CONFIGURE OUTPUT add_zmq CONTENT "create with_zmq.a\naddlib without_zmq.a\n${add_zmq}save\nend\n")
add_custom_command(TARGET memberd_join POST_BUILD VERBATIM
                   COMMAND mv $<TARGET_FILE:memberd_join> without_zmq.a
                   COMMAND ${CMAKE_AR} -M < add_zmq
                   COMMAND mv with_zmq.a $<TARGET_FILE:memberd_join>
                   COMMAND rm without_zmq.a)
target_link_libraries(memberd_join PUBLIC memberd_client norm pgm sodium gssapi_krb5 bsd)
if(MEMBERD_SHARED_SPDLOG)
  target_link_libraries(memberd_join PUBLIC spdlog fmt)
endif()
# The same with a simulated network, for tests of such programs: installed as memberd::testing.
add_library(memberd_testing STATIC embedded/testing/world.cpp)
add_library(memberd::testing ALIAS memberd_testing)
set_target_properties(memberd_testing PROPERTIES EXPORT_NAME testing)
target_link_libraries(memberd_testing PUBLIC memberd_join PRIVATE $<BUILD_INTERFACE:memberd_options>)
