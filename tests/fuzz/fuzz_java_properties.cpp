// A broker.conf: its encoding, Java's properties syntax, and the conversion to our keys.
#include "config/broker_program.h"
#include "config/rocketmq_file.h"

#include "tenon/base/check.h"
#include "tenon/base/properties.h"
#include "tenon/base/text.h"
#include "tenon/config/printer.h"
#include "tenon/config/toml.h"

#include <cstdint>
#include <string>
#include <string_view>

using namespace tenon;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  static const app::ConfigSchema kSchema = app::broker_schema();
  const auto text = decode_text({reinterpret_cast<const char*>(data), size}, IfNotUtf8::kKeep);
  if (!text) {
    return 0;
  }
  for (const Property& property : parse_java_properties(text.value())) {
    TENON_CHECK(!property.name.empty() && property.line > 0, "no name or no line");
    TENON_CHECK(trim_blanks(property.value) == property.value, "blanks around a value");
    TENON_CHECK(is_utf8(latin1_value(property)), "Java's value is no text");
    if (property.name == "tls.config.file") {
      return 0;  // would open any file of this machine
    }
  }
  config::Problems problems;
  const app::ConfigTree tree =
      app::RocketmqFile::convert(text.value(), "f.conf", kSchema.keys, kSchema.rules, problems);
  const std::string toml = config::to_toml_document(tree.root);
  const auto again = config::parse_toml(toml, "f.toml");
  TENON_CHECK(again.has_value() || again.error().code == Errc::kLimit,
              "{}\n{}",
              again.error().detail,
              toml);
  if (again) {
    TENON_CHECK(app::read_broker_program(again.value()).has_value() ==
                    app::read_broker_program(tree.root).has_value(),
                "the conversion means something else:\n{}",
                toml);
  }
  return 0;
}
