# Makes the folder `pages` in the build folder: what the package has in /usr/share/doc/memberd. Included by cli/packaging/install.cmake.
#
# Every page in docs/ is installed. They lie side by side there, so links between them lose their folders. A link to a file that isn't
# installed becomes its text.
file(GLOB_RECURSE pages CONFIGURE_DEPENDS RELATIVE ${PROJECT_SOURCE_DIR} ${PROJECT_SOURCE_DIR}/docs/*.md)
list(APPEND pages cli/packaging/memberd.toml.example cli/packaging/image/kubernetes.yaml cli/packaging/image/kubernetes-join.yaml
                  cli/packaging/image/kubernetes-sidecar.yaml cli/packaging/image/kustomization.yaml)
set(folder ${PROJECT_BINARY_DIR}/pages)
file(REMOVE_RECURSE ${folder})
foreach(page ${pages})
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/${page})
  cmake_path(GET page FILENAME name)
  file(READ ${PROJECT_SOURCE_DIR}/${page} text)
  foreach(other ${pages})
    cmake_path(GET other FILENAME target)
    string(REGEX REPLACE "\\]\\(([^):#]*/)?${target}([)#])" "](:${target}\\2" text "${text}")
  endforeach()
  string(REGEX REPLACE "\\[([^]]*)\\]\\([^):#][^):]*\\)" "\\1" text "${text}")
  string(REPLACE "](:" "](" text "${text}")
  file(WRITE ${folder}/${name} "${text}")
endforeach()
install(DIRECTORY ${folder}/ DESTINATION ${CMAKE_INSTALL_DOCDIR})
