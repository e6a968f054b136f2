# Both folders look for the library.
cmake_minimum_required(VERSION 3.22)
project(two_folders LANGUAGES CXX)
add_subdirectory(one)
add_subdirectory(other)
