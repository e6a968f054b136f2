find_package(memberd REQUIRED)
add_executable(other ../../only_cluster.cpp)
target_link_libraries(other PRIVATE memberd::testing)
