# Small applications that use the installed client library.
cmake_minimum_required(VERSION 3.25)
project(example LANGUAGES CXX)
find_package(memberd 0.1 REQUIRED)
add_executable(example main.cpp only_cluster.cpp)
target_link_libraries(example PRIVATE memberd::client)
target_compile_options(example PRIVATE -Wall -Wextra -Werror)

# These are members themselves.
foreach(example cache world)
  add_executable(${example} ${MEMBERD_EXAMPLES}/join/${example}.cpp)
  target_link_libraries(${example} PRIVATE memberd::testing)
endforeach()

# One function for each header that a release has installed. Each is written for the first release that had the header, and must
# work with all later ones. Those that begin with old_ use headers that have got another name since.
file(GLOB sources released/*.cpp)
foreach(source ${sources})
  cmake_path(GET source STEM function)
  string(APPEND declarations "bool ${function}();\n")
  string(APPEND calls "    all = check(${function}(), \"${function}\") && all;\n")
endforeach()
file(CONFIGURE OUTPUT released.cpp @ONLY CONTENT [[
#include <cstdio>
@declarations@
static bool check(bool works, const char* name) {
    if (!works) {
        std::printf("released/%s.cpp doesn't work any more\n", name);
    }
    return works;
}
int main() {
    bool all = true;
@calls@
    return all ? 0 : 1;
}
]])
add_executable(released ${CMAKE_CURRENT_BINARY_DIR}/released.cpp ${sources})
target_link_libraries(released PRIVATE memberd::client)
set_target_properties(released PROPERTIES UNITY_BUILD "${AS_ONE_FILE}" UNITY_BUILD_BATCH_SIZE 0)
