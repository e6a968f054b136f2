# Installs the client library, so that find_package(memberd) gives the target memberd::client. Included by
# cli/packaging/install.cmake.
include(CMakePackageConfigHelpers)
set(here ${CMAKE_CURRENT_LIST_DIR})
set(libraries memberd_client)
set(pkg_config_files ${PROJECT_BINARY_DIR}/memberd.pc)
if(TARGET memberd::member)
  list(APPEND libraries memberd_join memberd_testing)
  list(APPEND pkg_config_files ${PROJECT_BINARY_DIR}/memberd-member.pc)
endif()
install(TARGETS ${libraries} EXPORT memberd_targets ARCHIVE DESTINATION ${CMAKE_INSTALL_LIBDIR}
        INCLUDES DESTINATION ${CMAKE_INSTALL_INCLUDEDIR}/memberd)
install(EXPORT memberd_targets FILE memberdTargets.cmake NAMESPACE memberd::
        DESTINATION ${CMAKE_INSTALL_LIBDIR}/cmake/memberd)
# The same, for projects that build memberd::client themselves: see memberdConfig.cmake.
install(EXPORT memberd_targets FILE memberdBuiltTargets.cmake NAMESPACE memberd::built_
        DESTINATION ${CMAKE_INSTALL_LIBDIR}/cmake/memberd)

# The public headers, and all that they include.
file(GLOB headers CONFIGURE_DEPENDS RELATIVE ${PROJECT_SOURCE_DIR} ${here}/*.hpp)
foreach(header ${headers} membership/base/abi.hpp membership/base/borrowed.hpp membership/ring/change.hpp membership/ring/ring.hpp
               membership/ring/weight.hpp gossip/members/member.hpp gossip/members/ring_digest.hpp gossip/members/service_instance.hpp
               detector/base/check.hpp detector/base/result.hpp)
  cmake_path(GET header PARENT_PATH folder)
  install(FILES ${PROJECT_SOURCE_DIR}/${header} DESTINATION ${CMAKE_INSTALL_INCLUDEDIR}/memberd/${folder})
endforeach()

# The sources, for memberdConfig.cmake. A CMake project that has them as a subdirectory gets just the client library.
get_directory_property(own_sources DIRECTORY ${here} DEFINITION MEMBERD_CLIENT_SOURCES)
get_directory_property(sources_below DIRECTORY ${here} DEFINITION MEMBERD_CLIENT_BELOW)
list(TRANSFORM sources_below PREPEND ${here}/)
set(client_files CMakeLists.txt membership/CMakeLists.txt ${headers} ${own_sources} ${sources_below})
install(CODE "include([[${here}/install_with_includes.cmake]])
              memberd_install_with_includes([[${PROJECT_SOURCE_DIR}]] [[${client_files}]] [[${CMAKE_INSTALL_DATADIR}/memberd/source]])")

# For those without CMake.
file(RELATIVE_PATH include /${CMAKE_INSTALL_LIBDIR}/pkgconfig /${CMAKE_INSTALL_INCLUDEDIR}/memberd)
list(TRANSFORM MEMBERD_MONOTONIC_WAITS PREPEND " -D" OUTPUT_VARIABLE definitions)
list(JOIN definitions "" definitions)
file(CONFIGURE OUTPUT ${PROJECT_BINARY_DIR}/memberd.pc @ONLY CONTENT [[
Name: memberd
Description: @PROJECT_DESCRIPTION@
Version: @PROJECT_VERSION@
Requires: libxxhash
Cflags: -I${pcfiledir}/@include@@definitions@
Libs: -L${pcfiledir}/.. -lmemberd_client -pthread
]])
file(CONFIGURE OUTPUT ${PROJECT_BINARY_DIR}/memberd-member.pc @ONLY CONTENT [[
Name: memberd-member
Description: Makes a program a member of a memberd cluster
Version: @PROJECT_VERSION@
Requires: memberd
Libs: -lmemberd_testing -lmemberd_join -lnorm -lpgm -lsodium -lgssapi_krb5 -lbsd
]])
install(FILES ${pkg_config_files} DESTINATION ${CMAKE_INSTALL_LIBDIR}/pkgconfig)

# These files work only when installed, so they lie where find_package() doesn't search. It searches the build's root if the build's
# bin folder is on the PATH.
set(to_install ${PROJECT_BINARY_DIR}/CMakeFiles/package)
configure_package_config_file(${here}/memberdConfig.cmake ${to_install}/memberdConfig.cmake
                              INSTALL_DESTINATION ${CMAKE_INSTALL_LIBDIR}/cmake/memberd PATH_VARS CMAKE_INSTALL_DATADIR)
write_basic_package_version_file(${to_install}/memberdConfigVersion.cmake COMPATIBILITY AnyNewerVersion)
install(FILES ${to_install}/memberdConfig.cmake ${to_install}/memberdConfigVersion.cmake
        DESTINATION ${CMAKE_INSTALL_LIBDIR}/cmake/memberd)
install(FILES ${here}/examples/chat.py ${here}/examples/deaths.py ${here}/examples/follow.py ${here}/examples/subscribe.py
        DESTINATION ${CMAKE_INSTALL_DOCDIR}/examples)
install(DIRECTORY ${here}/examples/http_cache ${here}/examples/join ${here}/examples/share DESTINATION ${CMAKE_INSTALL_DOCDIR}/examples
        PATTERN node_modules EXCLUDE PATTERN target EXCLUDE)

# The Python module, where Debian's Python looks for it: /usr/lib/python3/dist-packages, or for example
# /usr/local/lib/python3.11/dist-packages. The prefix is known only when the files are installed.
install(CODE [[
  set(python python3)
  if(NOT CMAKE_INSTALL_PREFIX STREQUAL "/usr")
    execute_process(COMMAND /usr/bin/python3 -c "import sys; print('python%d.%d' % sys.version_info[:2], end='')" OUTPUT_VARIABLE python)
  endif()
]] COMPONENT python3-memberd)
install(DIRECTORY ${here}/python/memberd DESTINATION lib/\${python}/dist-packages COMPONENT python3-memberd
        FILES_MATCHING PATTERN "*.py" PATTERN "py.typed" PATTERN __pycache__ EXCLUDE)
install(FILES ${here}/python/pytest_memberd.py DESTINATION lib/\${python}/dist-packages COMPONENT python3-memberd)

# With this, pip knows that the module is there. Otherwise it would look for a project's dependency "memberd" on PyPI.
file(CONFIGURE OUTPUT ${PROJECT_BINARY_DIR}/memberd.dist-info/METADATA
     CONTENT "Metadata-Version: 2.1\nName: memberd\nVersion: ${MEMBERD_VERSION}\n")
file(CONFIGURE OUTPUT ${PROJECT_BINARY_DIR}/memberd.dist-info/entry_points.txt CONTENT "[pytest11]\nmemberd = pytest_memberd\n")
install(DIRECTORY ${PROJECT_BINARY_DIR}/memberd.dist-info DESTINATION lib/\${python}/dist-packages COMPONENT python3-memberd)
