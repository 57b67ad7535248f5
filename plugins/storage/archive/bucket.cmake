# Without TENON_S3 nothing refers to s3_bucket.cpp, which is compiled all the same so that it cannot rot.
tenon_library(archive_bucket LAYER 3
  PUBLIC tenon::base
  SOURCES src/bucket.cpp src/shared_file.cpp s3/s3_bucket.cpp
  ALONE s3/s3_bucket.cpp
  HEADERS include/tenon/archive/bucket.h)
target_include_directories(tenon_archive_bucket PRIVATE s3)

option(TENON_S3 "Let tenon.archive keep its objects in S3 (needs cargo 1.85)" OFF)
if(TENON_S3)
  add_subdirectory(s3)
  target_compile_definitions(tenon_archive_bucket PRIVATE TENON_S3)
  target_link_libraries(tenon_archive_bucket PRIVATE tenon_s3_shim)
endif()
