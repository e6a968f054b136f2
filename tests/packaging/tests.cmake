add_executable(pod_server ${here}/programs/pod_server.cpp)
target_link_libraries(pod_server PRIVATE memberd::client memberd_options)
add_dependencies(system_test_programs pod_server)

memberd_add_script(unit maintainer-scripts 2 unit/maintainer_scripts_test.py ${PROJECT_BINARY_DIR}/maintainer-scripts)
memberd_add_script(unit package-documents 1 unit/package_documents_test.py ${PROJECT_VERSION})
memberd_needs_packages(unit:maintainer-scripts adduser)

memberd_add_script(net pip 50 net/pip_test.py ${PROJECT_VERSION} COMPUTES)
memberd_needs_packages(net:pip git)

memberd_add_script(system pods 110 system/pods_test.py ${programs} $<TARGET_FILE:pod_server>)

if(NOT is_release_build)
  return()
endif()

memberd_add_script(system debian12 340 system/plain_debian_test.py ${CMAKE_BINARY_DIR} bookworm COMPUTES)
memberd_add_script(system debian-compiler 60 system/debian_compiler_test.py ${debian_tools} COMPUTES)
memberd_add_script(system packages 290 system/package_test.py ${CMAKE_BINARY_DIR})
memberd_add_script(system first-cluster 130 system/first_cluster_test.py ${CMAKE_BINARY_DIR})
memberd_add_script(system tar-file 200 system/tar_file_test.py ${CMAKE_BINARY_DIR})
memberd_add_script(system hardening 60 system/hardening_test.py ${CMAKE_BINARY_DIR})
memberd_add_script(system client-from-source 420 system/client_from_source_test.py ${debian_tools} ${CMAKE_BINARY_DIR} ${memberd} COMPUTES)
memberd_add_script(system wheel 90 system/wheel_test.py ${programs})
memberd_add_script(system old-glibc 130 system/old_glibc_test.py ${CMAKE_BINARY_DIR})  # with conda-forge and PyPI

memberd_add_script(slow wheel-debians 600 system/wheel_test.py ${programs} --debians ${CMAKE_BINARY_DIR}/system/wheel)
memberd_add_script(slow cmake-project 300 slow/cmake_project_test.py ${debian_tools} ALONE)
memberd_add_script(slow readme 1200 slow/readme_test.py ${CMAKE_BINARY_DIR} ALONE)
memberd_add_script(slow debian13 1200 system/plain_debian_test.py ${CMAKE_BINARY_DIR} trixie --quickstart ALONE)
memberd_add_script(slow image 400 slow/image_test.py ${CMAKE_BINARY_DIR} ALONE)
memberd_add_script(slow arm64 1200 slow/arm64_test.py ${CMAKE_BINARY_DIR} ALONE)
# Its images are made of Debian's Python.
memberd_add_command(slow kubernetes 600 ${debian_python} ${here}/slow/kubernetes_test.py ${programs} ${CMAKE_BINARY_DIR}/kubernetes ALONE)
memberd_add_script(slow pip-online 100 net/pip_test.py ${PROJECT_VERSION} --online)
