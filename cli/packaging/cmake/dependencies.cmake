# Finds the libraries that the product needs, and names all missing ones in one error. tests/support/packages.cmake has those of the tests.
set(missing_packages "")

# Notes a Debian package as missing, unless the condition that follows its name is true.
macro(memberd_require package)
  if(NOT (${ARGN}))
    list(APPEND missing_packages ${package})
  endif()
endmacro()

# Adds the header's folder to the list `header_folders`. A user can name the folder in a variable such as MEMBERD_fmt_format_h.
macro(memberd_require_header package header)
  string(MAKE_C_IDENTIFIER "MEMBERD_${header}" folder)
  find_path(${folder} ${header})
  memberd_require(${package} EXISTS "${${folder}}/${header}")
  list(APPEND header_folders ${${folder}})
endmacro()

# Defines the target PkgConfig::PREFIX. If pkg-config is missing itself, the header shows whether the package is missing too.
macro(memberd_require_module package prefix module header)
  if(PKG_CONFIG_FOUND)
    pkg_check_modules(${prefix} QUIET IMPORTED_TARGET ${module})
    memberd_require(${package} ${prefix}_FOUND)
  else()
    memberd_require_header(${package} ${header})
  endif()
endmacro()

# What a member needs.
set(header_folders "")
find_package(PkgConfig QUIET)
memberd_require(pkg-config PKG_CONFIG_FOUND)
if(NOT TARGET nlohmann_json::nlohmann_json)
  find_package(nlohmann_json CONFIG QUIET)
  memberd_require(nlohmann-json3-dev nlohmann_json_FOUND)
endif()
memberd_require_module(libxxhash-dev XXHASH libxxhash xxhash.h)
# Without libzmq, the search for cppzmq would stop CMake with an error of its own.
find_package(ZeroMQ QUIET)
if(PKG_CONFIG_FOUND)
  pkg_check_modules(MEMBERD_LIBZMQ QUIET libzmq)
endif()
find_library(MEMBERD_ZMQ_LIBRARY zmq)
memberd_require(libzmq3-dev ZeroMQ_FOUND OR MEMBERD_LIBZMQ_FOUND OR MEMBERD_ZMQ_LIBRARY)
if(libzmq3-dev IN_LIST missing_packages)
  memberd_require_header(cppzmq-dev zmq.hpp)
else()
  find_package(cppzmq CONFIG QUIET)
  memberd_require(cppzmq-dev cppzmq_FOUND)
endif()
memberd_require_header(libmsgpack-cxx-dev msgpack.hpp)
memberd_require_header(libfmt-dev fmt/format.h)
memberd_require_header(libspdlog-dev spdlog/spdlog.h)
memberd_require_header(libtomlplusplus-dev toml++/toml.h)

# What only the programs need.
if(PROJECT_IS_TOP_LEVEL)
  memberd_require_header(libcli11-dev CLI/CLI.hpp)
  # Debian's libevent-dev can be installed for one architecture only. Its headers are the same for amd64 and arm64, so a build for the
  # other one needs just the library that programs load.
  memberd_require_header(libevent-dev event2/event.h)
  find_library(LIBEVENT_CORE NAMES event_core libevent_core-2.1.so.7)
  find_library(LIBEVENT_EXTRA NAMES event_extra libevent_extra-2.1.so.7)
  memberd_require(libevent-dev LIBEVENT_CORE AND LIBEVENT_EXTRA)
  find_package(OpenSSL QUIET)
  memberd_require(libssl-dev OpenSSL_FOUND)
  memberd_require_module(libcurl4-openssl-dev CURL libcurl curl/curl.h)
  memberd_require_module(libsystemd-dev SYSTEMD libsystemd systemd/sd-bus.h)
  # hiredis is static: Debian 13 lacks the shared library of Debian 12, whose packages must install there.
  find_library(MEMBERD_HIREDIS NAMES libhiredis.a hiredis)
  memberd_require(libhiredis-dev MEMBERD_HIREDIS)
  # LZ4 is static too, so that the wheel needs no further shared library.
  find_library(MEMBERD_LZ4 NAMES liblz4.a lz4)
  memberd_require(liblz4-dev MEMBERD_LZ4)
  memberd_require_header(liblz4-dev lz4.h)
endif()

if(missing_packages)
  list(REMOVE_DUPLICATES missing_packages)
  list(JOIN missing_packages " " names)
  message(FATAL_ERROR "memberd needs packages that weren't found. On Debian or Ubuntu, run this as root:\n"
                      "  apt-get install ${names}\n"
                      "If they are installed in another place, name it with -DCMAKE_PREFIX_PATH=FOLDER.")
endif()
