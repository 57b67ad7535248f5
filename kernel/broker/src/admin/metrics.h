// The broker's metrics, read from its tables and counters at the moment of the call. Names that begin
// with rocketmq_ have RocketMQ 5's labels and units. Thread: any that may block on the disk.
#pragma once

#include "requests/services.h"
#include "stats/metric_writer.h"

namespace tenon::broker {

/// Series whose number does not grow with topics and groups.
void write_broker_metrics(const Services& s, MetricWriter& out);

}  // namespace tenon::broker
