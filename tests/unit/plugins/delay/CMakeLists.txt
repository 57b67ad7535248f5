# Delay levels, retries and dead letters.
tenon_test(unit_delay SOURCES carrying_test.cpp delay_test.cpp retry_test.cpp retry_limits_test.cpp LINK broker_harness tenon::feature_delay)
