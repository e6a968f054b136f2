find_package(memberd REQUIRED)
add_executable(one ../../only_cluster.cpp)
target_link_libraries(one PRIVATE memberd::client)
