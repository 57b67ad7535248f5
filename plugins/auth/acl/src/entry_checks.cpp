#include "entry_checks.h"

#include "lineage.h"

#include "tenon/proto/message.h"

#include <algorithm>
#include <initializer_list>
#include <string>
#include <string_view>

namespace tenon::acl {
namespace {

/// Empty if there is none. Only the names of ordinary topics have a fixed alphabet.
std::string_view resource_name_error(const Resource& resource) {
  const std::string_view name = resource.name;
  const auto has = [name](std::initializer_list<std::string_view> parts) {
    return std::ranges::any_of(
        parts, [name](std::string_view part) { return name.find(part) != std::string_view::npos; });
  };
  if (has({",", ";", "\uff0c", "\u3001", "Topic:", "Group:", "Cluster:"})) {
    return "is a list; give each resource by itself";
  }
  if (has({" ", "\u00a0", "\u200b", "\u3000", "\ufeff"})) {
    return "has a blank in its name; give each resource by itself";
  }
  if (has({"\"", "'", "`", "\u2018", "\u2019", "\u201c", "\u201d"})) {
    return "has a quote in its name";
  }
  if (has({"?", "[", "{", "(", "^", "\\"}) || (!resource.exact && name.ends_with('.'))) {
    return "is no regular expression; write a name, or the start of one and *, as in shop-*";
  }
  const Lineage lineage = lineage_of(name);
  const bool derived = lineage.form == Lineage::Form::kLmq || !lineage.group.empty();
  const std::string_view topic = derived ? lineage.topic : name;
  if (resource.kind == Kind::kTopic && !topic.empty() &&
      !proto::check_topic_name(topic.substr(0, proto::kTopicMaxBytes))) {
    return "names no topic, which has only letters, digits and % | _ -";
  }
  return {};
}

}  // namespace

Result<> check_plausible(const Resource& resource) {
  if (const std::string_view mistake = resource_name_error(resource); !mistake.empty()) {
    return Error{Errc::kInvalid, "resource " + std::string(mistake)};
  }
  return ok();
}

Result<> check_plausible(const Entry& entry) {
  if (std::ranges::any_of(entry.sources, [](const auto& s) { return s.text().empty(); })) {
    return Error{Errc::kInvalid, "sourceIps is blank; for any address, leave it out"};
  }
  if (!entry.allow && entry.resource.kind == Kind::kGroup && entry.actions == kPub) {
    return Error{Errc::kInvalid, "nothing needs Pub on a group; deny it on a topic"};
  }
  if (!entry.allow && entry.resource.kind == Kind::kCluster &&
      (entry.actions & (kGet | kUpdate)) == 0) {
    return Error{Errc::kInvalid,
                 "a cluster has only Get and Update; deny the others on Topic:* or Group:*"};
  }
  return check_plausible(entry.resource);
}

}  // namespace tenon::acl
