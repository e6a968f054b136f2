# CPack runs this on the files of each package before it packs them. Adds what only a package has: the first configuration,
# the service file with the path of the installed program, the changelog, the copyright file, and compressed man pages.
set(root ${CPACK_TEMPORARY_INSTALL_DIRECTORY}/memberd)
set(packaging ${CMAKE_CURRENT_LIST_DIR}/..)
# postinst copies this file to /etc/memberd.
configure_file(${packaging}/memberd.toml.example ${root}/usr/share/memberd/memberd.toml COPYONLY)
set(bindir /usr/bin)
configure_file(${packaging}/memberd.service ${root}/usr/lib/systemd/system/memberd.service @ONLY)
# Debian's Python looks in this folder, whatever its version.
file(GLOB modules ${CPACK_TEMPORARY_INSTALL_DIRECTORY}/python3-memberd/usr/lib/python3.*)
if(modules)
  file(RENAME ${modules} ${CPACK_TEMPORARY_INSTALL_DIRECTORY}/python3-memberd/usr/lib/python3)
endif()
foreach(package ${CPACK_COMPONENTS_ALL})
  execute_process(COMMAND python3 ${packaging}/debian_documents.py ${package} ${CPACK_PACKAGE_VERSION}
                          ${CPACK_TEMPORARY_INSTALL_DIRECTORY}/${package}/usr/share/doc/${package} COMMAND_ERROR_IS_FATAL ANY)
endforeach()
file(GLOB texts ${root}/usr/share/man/*/*[0-9] ${CPACK_TEMPORARY_INSTALL_DIRECTORY}/*/usr/share/doc/*/changelog)
execute_process(COMMAND gzip -9nf ${texts} COMMAND_ERROR_IS_FATAL ANY)
