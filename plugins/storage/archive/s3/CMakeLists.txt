find_program(TENON_CARGO cargo HINTS $ENV{HOME}/.cargo/bin)
if(NOT TENON_CARGO)
  message(FATAL_ERROR "TENON_S3 needs cargo 1.85 or later. Run tests/install_packages.sh build, or configure with -DTENON_S3=OFF.")
endif()
set(TENON_S3_PROFILE release CACHE STRING "Cargo's profile for the S3 client: release, or dev, which compiles faster")
string(REGEX REPLACE "^dev$" debug output ${TENON_S3_PROFILE})

set(shim ${CMAKE_CURRENT_BINARY_DIR}/libtenon_s3_shim.a)
add_custom_command(OUTPUT ${shim}
  COMMAND ${TENON_CARGO} build --quiet --profile ${TENON_S3_PROFILE} --locked ${TENON_CARGO_OPTIONS}
  COMMAND ${CMAKE_COMMAND} -E copy ${TENON_CARGO_OUTPUT}/${output}/libtenon_s3_shim.a ${shim}
  DEPENDS shim/Cargo.toml shim/Cargo.lock shim/src/lib.rs
  WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR}/shim
  COMMENT "Building object_store and its shim with cargo" VERBATIM)
add_custom_target(tenon_s3_shim_build DEPENDS ${shim})
add_library(tenon_s3_shim STATIC IMPORTED GLOBAL)
set_target_properties(tenon_s3_shim PROPERTIES
  IMPORTED_LOCATION ${shim}
  INTERFACE_LINK_LIBRARIES "Threads::Threads;${CMAKE_DL_LIBS};m"
  INTERFACE_LINK_OPTIONS LINKER:--gc-sections)
add_dependencies(tenon_s3_shim tenon_s3_shim_build)
