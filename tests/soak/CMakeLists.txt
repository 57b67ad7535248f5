# The mixed long run: `cmake --build --preset release --target soak`. SOAK_OPTIONS (environment) goes to soak.py.
add_custom_target(soak
  COMMAND sh -c "exec \"$@\" $SOAK_OPTIONS" sh ${TENON_PYTHON_MODULE} tests.soak.soak --bin ${PROJECT_BINARY_DIR}/bin
  USES_TERMINAL VERBATIM)
add_dependencies(soak tenon-broker)
