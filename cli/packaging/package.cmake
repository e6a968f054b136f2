# Debian packages. `cli/package` builds and packs; `cpack` packs what is built. Included by cli/packaging/install.cmake.
#
# The files of a package are those of the install component with its name.
set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_VENDOR memberd)
set(CPACK_PACKAGE_VERSION ${MEMBERD_VERSION})
set(CPACK_PACKAGE_CONTACT "The memberd developers <memberd@localhost>")
set(CPACK_PACKAGING_INSTALL_PREFIX /usr)
set(CPACK_STRIP_FILES ON)
set(CPACK_DEB_COMPONENT_INSTALL ON)
set(CPACK_COMPONENTS_ALL memberd memberd-dev)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
if(CMAKE_CROSSCOMPILING)
  set(CPACK_DEBIAN_PACKAGE_ARCHITECTURE arm64)
endif()
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
# Runs when the files are gathered, before they are packed.
set(CPACK_PRE_BUILD_SCRIPTS ${CMAKE_CURRENT_LIST_DIR}/debian/prepare.cmake)
set(debian ${CMAKE_CURRENT_LIST_DIR}/debian)

set(CPACK_COMPONENT_MEMBERD_DESCRIPTION "The agent and memberctl. One agent runs on each machine, and applications ask
the agent on their own machine. `memberctl setup` configures and starts it.")
set(CPACK_DEBIAN_MEMBERD_PACKAGE_NAME memberd)
set(CPACK_DEBIAN_MEMBERD_PACKAGE_SECTION net)
set(CPACK_DEBIAN_MEMBERD_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_MEMBERD_PACKAGE_DEPENDS adduser)
# An installed memberd-dev of an earlier release may own some of the pages, and dpkg would refuse to overwrite them.
set(CPACK_DEBIAN_MEMBERD_PACKAGE_REPLACES "memberd-dev (<< ${MEMBERD_VERSION})")
# systemd tells over D-Bus which process runs a unit. python3 runs memberd-chaos, and the example that connects HAProxy.
set(CPACK_DEBIAN_MEMBERD_PACKAGE_RECOMMENDS "dbus, python3")
set(CPACK_DEBIAN_MEMBERD_PACKAGE_SUGGESTS "nftables, openssh-client")  # for memberd-chaos
# dpkg also runs the scripts while the package's files are missing, so they contain lifecycle.sh instead of loading it.
file(READ ${CMAKE_CURRENT_LIST_DIR}/lifecycle.sh lifecycle)
foreach(name preinst postinst prerm postrm)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${debian}/memberd/${name})
  file(READ ${debian}/memberd/${name} script)
  string(REPLACE [[. "$(dirname "$0")/../../lifecycle.sh"]] "${lifecycle}" script "${script}")
  file(GENERATE OUTPUT ${PROJECT_BINARY_DIR}/maintainer-scripts/${name} CONTENT "${script}"
       FILE_PERMISSIONS OWNER_READ OWNER_WRITE OWNER_EXECUTE GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)
  list(APPEND CPACK_DEBIAN_MEMBERD_PACKAGE_CONTROL_EXTRA ${PROJECT_BINARY_DIR}/maintainer-scripts/${name})
endforeach()
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${CMAKE_CURRENT_LIST_DIR}/lifecycle.sh)

set(CPACK_COMPONENT_MEMBERD-DEV_DESCRIPTION "The client library for C++. With CMake: find_package(memberd), then link
memberd::client.")
set(CPACK_DEBIAN_MEMBERD-DEV_PACKAGE_NAME memberd-dev)
set(CPACK_DEBIAN_MEMBERD-DEV_PACKAGE_SECTION libdevel)
set(CPACK_DEBIAN_MEMBERD-DEV_PACKAGE_DEPENDS "libxxhash-dev, nlohmann-json3-dev, pkg-config")
# For memberd::member.
set(CPACK_DEBIAN_MEMBERD-DEV_PACKAGE_RECOMMENDS "libbsd-dev, libkrb5-dev, libnorm-dev, libpgm-dev, libsodium-dev")

if(EXISTS ${PROJECT_SOURCE_DIR}/membership/python)
  list(APPEND CPACK_COMPONENTS_ALL python3-memberd)
  set(CPACK_COMPONENT_PYTHON3-MEMBERD_DESCRIPTION "The client library for Python.")
  set(CPACK_DEBIAN_PYTHON3-MEMBERD_PACKAGE_NAME python3-memberd)
  set(CPACK_DEBIAN_PYTHON3-MEMBERD_PACKAGE_SECTION python)
  set(CPACK_DEBIAN_PYTHON3-MEMBERD_PACKAGE_ARCHITECTURE all)
  set(CPACK_DEBIAN_PYTHON3-MEMBERD_PACKAGE_DEPENDS "python3, python3-msgpack, python3-xxhash")
  set(CPACK_DEBIAN_PYTHON3-MEMBERD_PACKAGE_SUGGESTS "python3-aiohttp, python3-prometheus-client, python3-psycopg, python3-pydantic")
  set(CPACK_DEBIAN_PYTHON3-MEMBERD_PACKAGE_CONTROL_EXTRA
      ${debian}/python3-memberd/postinst ${debian}/python3-memberd/prerm)
endif()

include(CPack)
