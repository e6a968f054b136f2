# Says what `cmake --install` installs, and where. The top CMakeLists.txt includes this file last, when all targets exist.
#
# All destinations are relative, so `cmake --install --prefix X` writes nothing outside X. A component is a Debian package.
set(CMAKE_INSTALL_DEFAULT_COMPONENT_NAME memberd)

if(TARGET memberd)
  install(TARGETS memberd RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
  # The service files contain the full path of the program, which is known only now.
  set(failover_units ../../membership/addons/failover/units)
  foreach(unit memberd.service ${failover_units}/memberd-unit@.service ../commands/store_admin/memberd-store.service)
    get_filename_component(name ${unit} NAME)
    install(CODE "set(bindir \"\${CMAKE_INSTALL_PREFIX}/\")
                  cmake_path(APPEND bindir \"${CMAKE_INSTALL_BINDIR}\")  # An absolute one replaces the prefix.
                  set(unit \"\${CMAKE_INSTALL_PREFIX}/lib/systemd/system/${name}\")
                  configure_file(\"${CMAKE_CURRENT_LIST_DIR}/${unit}\" \"\$ENV{DESTDIR}\${unit}\" @ONLY)
                  list(APPEND CMAKE_INSTALL_MANIFEST_FILES \"\${unit}\")")
  endforeach()
  install(FILES ${CMAKE_CURRENT_LIST_DIR}/${failover_units}/memberd-standby@.target DESTINATION lib/systemd/system)
  include(${CMAKE_CURRENT_LIST_DIR}/pages.cmake)
  install(FILES ${CMAKE_CURRENT_LIST_DIR}/alerts.yml ${CMAKE_CURRENT_LIST_DIR}/dashboard.json DESTINATION ${CMAKE_INSTALL_DATADIR}/memberd)
  install(FILES ${CMAKE_CURRENT_LIST_DIR}/man/memberd.8 DESTINATION ${CMAKE_INSTALL_MANDIR}/man8)
  install(FILES ${CMAKE_CURRENT_LIST_DIR}/man/memberd.services.5 DESTINATION ${CMAKE_INSTALL_MANDIR}/man5)
  install(FILES ${CMAKE_CURRENT_LIST_DIR}/completion/memberd
          DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions)
endif()

if(TARGET memberctl)
  install(TARGETS memberctl memberctl-job memberd-driver-redis RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
  install(PROGRAMS ${CMAKE_CURRENT_LIST_DIR}/examples/haproxy-servers ${CMAKE_CURRENT_LIST_DIR}/examples/haproxy-ring
          DESTINATION ${CMAKE_INSTALL_DATADIR}/memberd/examples)
  install(FILES ${PROJECT_BINARY_DIR}/cli/memberctl.1 DESTINATION ${CMAKE_INSTALL_MANDIR}/man1)
  install(FILES ${CMAKE_CURRENT_LIST_DIR}/completion/memberctl
          DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions)
endif()

# memberd-chaos. Its launcher looks for the package in ../share/memberd. The system's Python runs it, whichever comes first on PATH.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/chaos/peers)
file(READ ${PROJECT_SOURCE_DIR}/chaos/peers launcher)
string(REPLACE "#!/usr/bin/env python3" "#!/usr/bin/python3" launcher "${launcher}")
file(GENERATE OUTPUT ${PROJECT_BINARY_DIR}/cli/memberd-chaos CONTENT "${launcher}")
install(PROGRAMS ${PROJECT_BINARY_DIR}/cli/memberd-chaos DESTINATION ${CMAKE_INSTALL_BINDIR})
cmake_path(SET chaos_folder NORMALIZE ${CMAKE_INSTALL_BINDIR}/../share/memberd)
install(DIRECTORY ${PROJECT_SOURCE_DIR}/chaos/memberd_chaos DESTINATION ${chaos_folder} PATTERN __pycache__ EXCLUDE)
install(FILES ${CMAKE_CURRENT_LIST_DIR}/man/memberd-chaos.1 DESTINATION ${CMAKE_INSTALL_MANDIR}/man1)

# The client library.
set(CMAKE_INSTALL_DEFAULT_COMPONENT_NAME memberd-dev)
if(EXISTS ${PROJECT_SOURCE_DIR}/membership/install.cmake)
  include(${PROJECT_SOURCE_DIR}/membership/install.cmake)
endif()

if(TARGET memberd AND TARGET memberctl)
  include(${CMAKE_CURRENT_LIST_DIR}/package.cmake)
endif()
