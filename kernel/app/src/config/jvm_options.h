// The system properties of RocketMQ's servers, which operators copy from the JVM's options into a
// properties file, or leave in the environment. Those of TLS and of access control are read with the other keys of these.
#pragma once

#include "config/rocketmq_file.h"

#include "tenon/base/properties.h"

#include <string_view>
#include <vector>

namespace tenon::app {

/// The system properties of a line like `-Xmx8g -Da.b=1 -Dc.d=2` or `JAVA_OPT="-Da.b=1"`, without
/// their -D. A `JAVA_OPT` line without any is dropped. Any other line stays as it is.
std::vector<Property> unpack_jvm_options(Property line);

/// Each variable in which a Java server finds options, as the configuration that they amount to. The
/// one that wins in Java comes first. Limits and name servers apply. Options that could move files
/// or lock clients out are only named, in a note.
std::vector<ConfigTree> jvm_options_in_environment(const KeyList& keys,
                                                   const RocketmqRules& rules,
                                                   config::Problems& problems);

/// Puts a broker's system properties into the keys that they stand for, so it runs before those
/// are read.
void apply_broker_jvm_options(RocketmqFile& file);

/// Java's default for `key` is `relative` in user.home. Ours stays in the real home, where a server
/// that has run with this file has its data.
void note_other_home(RocketmqFile& file, std::string_view key, std::string_view relative);

/// Why a system property that nothing has read has no effect. Empty for any other name.
std::string_view why_jvm_option_is_idle(std::string_view name);

}  // namespace tenon::app
