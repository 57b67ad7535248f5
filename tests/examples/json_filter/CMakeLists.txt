# Builds on its own against an installed Tenon:
#   cmake -S . -B build -DCMAKE_PREFIX_PATH=/where/tenon/is && cmake --build build
cmake_minimum_required(VERSION 3.20)
project(json_filter LANGUAGES CXX)

if(NOT COMMAND tenon_add_plugin)
  find_package(tenon 1.0 REQUIRED)
endif()
find_package(Boost 1.81 CONFIG REQUIRED)
tenon_add_plugin(org.example.json-filter json_filter.cpp LINK Boost::headers)
