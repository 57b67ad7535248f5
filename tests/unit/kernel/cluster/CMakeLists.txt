tenon_test(unit_role SOURCES role_test.cpp LINK broker_harness)
