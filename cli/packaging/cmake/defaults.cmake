# The build that a user gets without any option. Each default yields to the user's own choice.
if(CMAKE_CONFIGURATION_TYPES AND NOT CMAKE_BUILD_TYPE)
  message(WARNING "With several configurations in one folder, the programs aren't hardened. Use -G Ninja, or Make.")
elseif(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Release CACHE STRING "Release, Debug, RelWithDebInfo, MinSizeRel or None" FORCE)
endif()
# CMake ignores the letter case of a type, but our conditions don't.
string(TOLOWER "${CMAKE_BUILD_TYPE}" given_type)
foreach(type Release Debug RelWithDebInfo MinSizeRel)
  string(TOLOWER ${type} known_type)
  if(given_type STREQUAL known_type)
    set(CMAKE_BUILD_TYPE ${type})
  endif()
endforeach()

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
set(CMAKE_SKIP_TEST_PREP_TARGETS ON)  # With Make, newer CMakes would warn about the colon in each test's name.
