#include "tenon/proto/remark_kind.h"

#include "tenon/proto/command.h"

#include <doctest/doctest.h>

#include <string>

namespace tenon::proto {

TEST_SUITE("proto/remark_kind") {
  TEST_CASE("the remarks of released servers are recognised") {
    CHECK(remark_kind("name server not ready") == RemarkKind::kNameServerNotReady);
    CHECK(remark_kind("subString split error") == RemarkKind::kNoTagInFilter);
    CHECK(remark_kind("recall failed, operation is forbidden") == RemarkKind::kRecallDisabled);
    CHECK(remark_kind("recall failed, timestamp invalid") == RemarkKind::kRecallTooLate);
    CHECK(remark_kind("can not find message: this broker keeps no key index (option key_index)") ==
          RemarkKind::kNoKeyIndex);
    CHECK(remark_kind("[REJECTREQUEST]system busy, start flow control for a while") ==
          RemarkKind::kOverloaded);
    CHECK(remark_kind("create mapped file failed, server is busy or broken.") ==
          RemarkKind::kOverloaded);
    CHECK(remark_kind("recall failed, topic not match") == RemarkKind::kOther);
    CHECK(remark_kind("the topic busy takes no batches") == RemarkKind::kOther);
    CHECK(remark_kind("") == RemarkKind::kOther);
  }

  TEST_CASE("the field names the cause whatever the wording; without it the remark does") {
    const std::pair<const char*, RemarkKind> released[] = {
        {"the transaction was rolled back or given up before", RemarkKind::kRolledBack},
        {"no consumer for this group, G", RemarkKind::kNoConsumers},
        {"the storage cannot read: the data is still being loaded; try again",
         RemarkKind::kStillLoading},
        {"a.AclException: Need admin permission for request code=17",
         RemarkKind::kAdminRightLacking},
        {"a.AclException: Need admin permission; the code is unknown", RemarkKind::kAccessDenied}};
    for (const auto& [remark, kind] : released) {
      Command old{.code = 1, .remark = remark};
      CHECK(cause_of(old) == kind);
      CHECK(cause_of(old.set(kCauseField, "of_a_later_version")) == kind);
      Command reworded{.code = 1, .remark = "other words"};
      CHECK(cause_of(reworded.set(kCauseField, cause_name(kind))) == kind);
    }
  }

  TEST_CASE("a name in a known remark does not change its kind") {
    CHECK(remark_kind("THe consumer group <busy> not exist") == RemarkKind::kNoOffsetsToReset);
    CHECK(remark_kind("No topic route info in name server for the topic: AclException") ==
          RemarkKind::kNoTopicRoute);
    CHECK(remark_kind("AclException: no right on topic busy") == RemarkKind::kAccessDenied);
  }

  TEST_CASE("a user's text in another remark gives it no kind") {
    for (const std::string_view remark : {"topic[AclException] not exist",
                                          "the topic AccessKey is read-only",
                                          "Orders: AclException: x",
                                          "there is no consumer group a.AclException: x",
                                          "group attribute cannot be 'flow control'",
                                          "no such group: printer is busy",
                                          "no such group: no key index",
                                          "no such group: timestamp invalid",
                                          "no such group: no access key"}) {
      CAPTURE(std::string(remark));
      CHECK(remark_kind(remark) == RemarkKind::kOther);
      CHECK_FALSE(asks_for_credentials(remark));
    }
  }

  TEST_CASE("a denial gives its reason without the Java class and the link") {
    constexpr std::string_view kDenial =
        "org.apache.rocketmq.acl.common.AclException: no account\nSee http://faq.invalid/";
    CHECK((denial_reason(kDenial) == "no account"));
    CHECK((denial_reason("java.lang.RuntimeException: a.AclException: no") == "no"));
    CHECK_FALSE(denial_reason("no account").has_value());
    CHECK(asks_for_credentials(kDenial));
    CHECK(asks_for_credentials("No accessKey is configured"));
    CHECK_FALSE(asks_for_credentials("the topic is read-only"));
  }
}

}  // namespace tenon::proto
