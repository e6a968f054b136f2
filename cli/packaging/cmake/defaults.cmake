# The build that a user gets without any option. Each default yields to the user's own choice.
if(NOT CMAKE_BUILD_TYPE AND NOT CMAKE_CONFIGURATION_TYPES)
  set(CMAKE_BUILD_TYPE Release CACHE STRING "Release, Debug, RelWithDebInfo, MinSizeRel or None" FORCE)
endif()

# -O1 compiles in half the time of -O2, which only the code of memberd_compile_for_speed() needs.
set(release_flags "-O1 -DNDEBUG")
if(NOT release_flags_before_project AND CMAKE_CXX_FLAGS_RELEASE STREQUAL "-O3 -DNDEBUG")  # CMake's default
  set_property(CACHE CMAKE_CXX_FLAGS_RELEASE PROPERTY VALUE ${release_flags})
endif()
# The flags of the build type follow CXXFLAGS on the command line, so they would override a level there.
if(CMAKE_CXX_FLAGS MATCHES "(^| )-O" AND CMAKE_CXX_FLAGS_RELEASE STREQUAL release_flags)
  set(CMAKE_CXX_FLAGS_RELEASE -DNDEBUG)
endif()

option(CMAKE_UNITY_BUILD "Compile several sources as one, which takes a fraction of the time" ON)
