# Tells CMake how to compile for Debian on arm64 from another machine. The preset arm64 uses it. `cli/package --host-arch arm64`
# installs what is needed. Neither Debian nor conda-forge has such a GCC 16, so clang compiles, with the libstdc++ of GCC 16.
set(CMAKE_SYSTEM_NAME Linux)
set(CMAKE_SYSTEM_PROCESSOR aarch64)
set(CMAKE_CXX_COMPILER clang++-22)
set(CMAKE_CXX_COMPILER_TARGET aarch64-linux-gnu)
cmake_path(SET gcc_folder NORMALIZE ${CMAKE_CURRENT_LIST_DIR}/../../../build/arm64-gcc/lib/gcc/aarch64-conda-linux-gnu)
file(GLOB gcc_folder ${gcc_folder}/*)
set(CMAKE_CXX_FLAGS_INIT "\"--gcc-install-dir=${gcc_folder}\"")
set(CMAKE_EXE_LINKER_FLAGS_INIT -static-libstdc++)  # also for the tests: that GCC has only the static one
foreach(tool AR RANLIB OBJCOPY STRIP)
  string(TOLOWER ${tool} name)
  find_program(CMAKE_${tool} aarch64-linux-gnu-${name} REQUIRED)
endforeach()
set(ENV{PKG_CONFIG_LIBDIR} /usr/lib/aarch64-linux-gnu/pkgconfig:/usr/share/pkgconfig)
# Runs memberctl, whose help texts become its manual page, and the tests.
set(CMAKE_CROSSCOMPILING_EMULATOR qemu-aarch64-static)
