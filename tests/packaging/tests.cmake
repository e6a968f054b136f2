add_executable(pod_server ${here}/programs/pod_server.cpp)
target_link_libraries(pod_server PRIVATE memberd::client memberd_options)
add_dependencies(system_test_programs pod_server)

memberd_add_script(unit maintainer-scripts unit/maintainer_scripts_test.py ${PROJECT_BINARY_DIR}/maintainer-scripts)
memberd_add_script(unit package-documents unit/package_documents_test.py ${PROJECT_VERSION})
memberd_needs_packages(unit:maintainer-scripts adduser)

memberd_add_script(net pip net/pip_test.py ${PROJECT_VERSION})
memberd_add_script(net pip-short net/pip_test.py ${PROJECT_VERSION} --short)
memberd_needs_packages("net:pip;net:pip-short" git)
memberd_mark_long(net:pip-short)
memberd_mark_release(net:pip)
set_tests_properties(net:pip PROPERTIES COST 70)  # It takes long, so it begins early.

memberd_add_system_test(pods 65 system/pods_test.py ${programs} $<TARGET_FILE:pod_server>)

if(NOT is_release_build)
  return()
endif()

memberd_add_ci_system_test(debian12 150 system/plain_debian_test.py ${CMAKE_BINARY_DIR} bookworm)
memberd_add_ci_system_test(debian-compiler 60 system/debian_compiler_test.py ${debian_tools})
memberd_add_system_test(packages 250 system/package_test.py ${CMAKE_BINARY_DIR})
memberd_add_ci_system_test(first-cluster 250 system/first_cluster_test.py ${CMAKE_BINARY_DIR})
memberd_add_system_test(tar-file 150 system/tar_file_test.py ${CMAKE_BINARY_DIR})
memberd_add_system_test(hardening 30 system/hardening_test.py ${CMAKE_BINARY_DIR})
memberd_add_system_test(client-from-source 150 system/client_from_source_test.py ${debian_tools} ${CMAKE_BINARY_DIR} ${memberd})
memberd_add_system_test(wheel 70 system/wheel_test.py ${programs})
memberd_add_system_test(old-glibc 130 system/old_glibc_test.py ${CMAKE_BINARY_DIR})  # with conda-forge and PyPI

memberd_add_slow_script(wheel-debians 1800 system/wheel_test.py ${programs} --debians ${CMAKE_BINARY_DIR}/system/wheel)
memberd_add_slow_script(cmake-project 900 slow/cmake_project_test.py ${debian_tools})
memberd_add_slow_script(readme 7200 slow/readme_test.py ${CMAKE_BINARY_DIR})
memberd_add_slow_script(debian13 3600 system/plain_debian_test.py ${CMAKE_BINARY_DIR} trixie --quickstart)
memberd_add_slow_script(image 1200 slow/image_test.py ${CMAKE_BINARY_DIR})
memberd_add_slow_script(arm64 3600 slow/arm64_test.py ${CMAKE_BINARY_DIR})
# Its images are made of Debian's Python.
memberd_add_slow_test(kubernetes 1800 ${debian_python} ${here}/slow/kubernetes_test.py ${programs} ${CMAKE_BINARY_DIR}/kubernetes)
memberd_add_slow_script(pip-online 300 net/pip_test.py ${PROJECT_VERSION} --online)
set_tests_properties(system:readme system:debian13 system:image system:kubernetes PROPERTIES RUN_SERIAL ON)
# These compile for minutes. Several at once would starve the tests beside them.
set_tests_properties(system:arm64 system:cmake-project PROPERTIES PROCESSORS 2)
