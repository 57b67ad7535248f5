// Turns the exporter of a broker.conf into the HTTP service.
#pragma once

#include "config/rocketmq_file.h"

namespace tenon::app {

/// Adds it behind the services that the file names itself, so those must be in the tree already.
void derive_metrics(RocketmqFile& file);

}  // namespace tenon::app
