# The two programs. The code of memberctl is a library, so that tests can call it.

# The agent only checks service files; memberctl follows them.
add_executable(memberd memberd.cpp memberd_flags.cpp failover/store/store_address.cpp service_files/offer.cpp service_files/service_file.cpp
               service_files/driver.cpp service_files/failover_mistakes.cpp memberd_help.cpp terminal/text.cpp)
target_link_libraries(memberd PRIVATE memberd_agent memberd_guards)
memberd_link_for_speed(memberd)

# Each folder has one job; the order of tests/layers.py says who may include whom.
file(GLOB MEMBERD_CTL_SOURCES CONFIGURE_DEPENDS */*.cpp failover/*/*.cpp)
# These files run for each instance or character of a long list.
file(GLOB list_sources terminal/member_list.cpp terminal/shown_instances.cpp terminal/table.cpp terminal/text.cpp)
list(REMOVE_ITEM MEMBERD_CTL_SOURCES ${list_sources})
add_library(memberd_cli_lists OBJECT ${list_sources})
target_link_libraries(memberd_cli_lists PRIVATE memberd_options nlohmann_json::nlohmann_json PkgConfig::XXHASH)
memberd_compile_for_speed(memberd_cli_lists UNLESS_DEBUG)
add_library(memberd_cli STATIC $<TARGET_OBJECTS:memberd_cli_lists> ${MEMBERD_CTL_SOURCES})
file(GLOB supervisor_sources failover/supervisor/*.cpp)
list(FILTER supervisor_sources EXCLUDE REGEX "/(executor|host)\\.cpp$")
memberd_optimise_part(memberd_cli memberd_supervisor -O1 ${supervisor_sources})  # The tests simulate days of failover.
# The kernel's header and that of the C library both define struct tcp_info.
set_source_files_properties(terminal/open_requests.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
target_link_libraries(memberd_cli PUBLIC memberd_machine memberd_lease nlohmann_json::nlohmann_json
                      PRIVATE PkgConfig::CURL PkgConfig::SYSTEMD OpenSSL::SSL)

add_executable(memberctl memberctl.cpp)
target_link_libraries(memberctl PRIVATE memberd_cli)

# The manual page contains what `memberctl help` says, so the program is built first.
set(manual ${CMAKE_CURRENT_SOURCE_DIR}/packaging/man/add_commands.awk ${CMAKE_CURRENT_SOURCE_DIR}/packaging/man/memberctl.1.in)
set_target_properties(memberctl PROPERTIES LINK_DEPENDS "${manual}")
add_custom_command(TARGET memberctl POST_BUILD VERBATIM
                   COMMAND awk -v memberctl=$<TARGET_FILE:memberctl> -v emulator=${CMAKE_CROSSCOMPILING_EMULATOR} -f ${manual}
                           > ${CMAKE_CURRENT_BINARY_DIR}/memberctl.1)

# `driver = "redis"`. It starts for every check, so it links none of the large libraries.
file(GLOB redis_driver_sources CONFIGURE_DEPENDS drivers/redis/*.cpp)
add_executable(memberd-driver-redis ${redis_driver_sources} ../detector/base/check.cpp ../membership/os/atomic_file.cpp ../membership/os/folder_owner.cpp ../membership/os/os_clock.cpp
               ../membership/os/text_lines.cpp ../membership/os/own_addresses.cpp ../membership/os/bound_socket.cpp ../membership/os/netlink.cpp
               ../gossip/wire/endpoint.cpp ../gossip/zmq/socket_address.cpp)
target_include_directories(memberd-driver-redis PRIVATE ${PROJECT_SOURCE_DIR})
target_link_libraries(memberd-driver-redis PRIVATE memberd_options ${MEMBERD_HIREDIS} PkgConfig::XXHASH)
# Loading the shared libstdc++ would be much of a check's CPU time. Debian's static libgcc needs glibc 2.35, which RHEL 9 lacks.
target_link_options(memberd-driver-redis PRIVATE "$<$<CONFIG:Release>:-static-libstdc++;LINKER:--gc-sections,--as-needed>")
add_dependencies(memberctl memberd-driver-redis)
