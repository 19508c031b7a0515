// Both calls read a partition of system/audit in chunks, so that other work can run in between.
#include <algorithm>
#include <functional>
#include <map>
#include <optional>
#include <tuple>
#include <utility>

#include "flotilla/v1/records.pb.h"
#include "flotilla/v1/security.pb.h"
#include "server/broker/access/other_nodes.h"
#include "server/broker/access/services.h"
#include "server/broker/messages/describe.h"
#include "server/broker/messages/paging.h"
#include "server/security/limits.h"
#include "storage/base/text.h"

namespace flotilla::broker {
namespace {

constexpr std::string_view kGetRecentUsage = "/flotilla.internal.v1.AccessService/GetRecentUsage";
constexpr size_t kPieceBytes = 256 * flotilla::limits::kKiB;
constexpr int64_t kUsageMs = 30 * security::limits::kDayMs;
constexpr size_t kUsagesToldMax = 1000;

class AuditCalls final : public CallService, private ReadSink {
 public:
  explicit AuditCalls(const AccessContext& context) : member_(context.member) {
    member_.board.Register(this, &AuditCalls::List);
    member_.board.Register(this, &AuditCalls::GetUsage, {.look = Look::kCopy});
    member_.board.RegisterCall<RecentUsageCall>(std::bind_front(&AuditCalls::GetRecentUsage, this), {.name = kGetRecentUsage});
  }

 private:
  using RecentUsageCall = Call<v1::TopicRef, v1::GetTopicUsageResponse>;
  struct Sum {
    Uuid topic;
    std::map<std::tuple<std::string, std::string, std::string>, v1::TopicUsage> rows = {};

    void Add(const v1::TopicUsage& usage) {
      const auto [at, first] = rows.try_emplace({usage.user(), usage.group(), usage.address()}, usage);
      if (first) return;
      at->second.set_read_size_bytes(at->second.read_size_bytes() + usage.read_size_bytes());
      at->second.set_written_size_bytes(at->second.written_size_bytes() + usage.written_size_bytes());
      at->second.set_last_time_ms(std::max(at->second.last_time_ms(), usage.last_time_ms()));
    }
  };
  using Records = std::vector<v1::Record>;
  // A page with `newest_first`. The first read finds the offset of `since_ms`. The following reads collect the page in log order.
  struct ReversePage {
    size_t size = 0;
    std::optional<Offset> end;  // exclusive; before the first read it is the page token's
    bool located = false;
    v1::ListAuditEventsResponse response = {};
  };

  const metadata::Topic* audit() const { return member_.image().FindTopic(metadata::kSystemNamespace, metadata::kAuditTopic); }

  void Read(PendingCall call, uint32_t partition, const partition::StartPosition& start) {
    const ReadCall read{.partition = {.topic = audit()->id, .partition = partition},
                        .start = start,
                        .max_bytes = kPieceBytes,
                        .deadline = std::min(call.deadline(), member_.time.now() + 3 * member_.election_ticks)};
    member_.reads.Fetch(read, Caller{}, call.id(), *this);
  }

  void OnRead(uint64_t token, ReadAnswer answer) override {
    const PendingCall call(member_.board, token);
    const Result<Records> records = answer.status.ok() ? RecordsOf(&answer.result) : answer.status;
    if (!records.ok() || call.cancelled()) {
      page_sizes_.erase(call);
      reverse_pages_.erase(call);
      sums_.erase(call);
      return call.Fail(records.status());
    }
    if (sums_.contains(call)) AddUp(call, *records, answer.result);
    else if (reverse_pages_.contains(call)) ContinueReversePage(call, *records, answer.result);
    else AnswerPage(call, *records, answer.result);
  }

  // Decodes the records at and after the read's start_offset.
  Result<Records> RecordsOf(partition::FetchResult* read) {
    Records records;
    for (partition::FetchedBatch& batch : read->batches) {
      if (batch.header.codec != partition::Codec::kNone) FLOTILLA_RETURN_IF_ERROR(partition::DecompressBatch(&batch));
      v1::RecordSet set;
      if (!set.ParseFromArray(batch.records.view().data(), static_cast<int>(batch.records.size()))) {
        return Status(Reason::kDataLoss, "the audit log does not decode at offset " + std::to_string(batch.base_offset.value()));
      }
      for (int i = 0; i < set.records_size(); ++i) {
        if (read->start_offset <= batch.base_offset + static_cast<uint64_t>(i)) records.push_back(std::move(*set.mutable_records(i)));
      }
    }
    return records;
  }

  // --- Events

  void List(PendingCall call, const v1::ListAuditEventsRequest& request) {
    const Result<Page> page = PageOf(request.page_size(), request.page_token());
    if (!page.ok()) return call.Fail(page.status());
    const partition::StartPosition since = partition::AtTime{std::max<int64_t>(request.since_ms(), 0)};
    std::optional<Offset> token;
    if (!page->after.empty()) {
      const std::optional<uint64_t> next = ParseNumber<uint64_t>(page->after);
      if (!next) return call.Fail(WrongField("page_token", "the page_token belongs to another list"));
      token = Offset{*next};
    }
    if (audit() == nullptr) return call.RespondWith(v1::ListAuditEventsResponse());
    if (request.newest_first()) {
      reverse_pages_[call] = {.size = page->size, .end = token};
      return Read(call, kAuditEvents, since);
    }
    page_sizes_[call] = page->size;
    Read(call, kAuditEvents, token ? partition::StartPosition(*token) : since);
  }

  void ContinueReversePage(PendingCall call, const Records& records, const partition::FetchResult& read) {
    ReversePage& page = reverse_pages_.at(call);
    if (!std::exchange(page.located, true)) {
      page.end = std::min(page.end.value_or(read.high_watermark), read.high_watermark);
      if (read.start_offset + page.size < *page.end) {
        const Offset first{page.end->value() - page.size};
        page.response.set_next_page_token(TokenAfter(std::to_string(first.value())));
        return Read(call, kAuditEvents, first);
      }
    }
    for (size_t i = 0; i < records.size() && read.start_offset + i < *page.end; ++i) {
      page.response.add_events()->ParseFromString(records[i].value());
    }
    if (read.next_offset < *page.end) return Read(call, kAuditEvents, read.next_offset);
    v1::ListAuditEventsResponse response = std::move(reverse_pages_.extract(call).mapped().response);
    std::reverse(response.mutable_events()->pointer_begin(), response.mutable_events()->pointer_end());
    call.RespondWith(response);
  }

  void AnswerPage(PendingCall call, const Records& records, const partition::FetchResult& read) {
    const size_t count = std::min(records.size(), page_sizes_.extract(call).mapped());
    v1::ListAuditEventsResponse response;
    for (size_t i = 0; i < count; ++i) response.add_events()->ParseFromString(records[i].value());
    const Offset next = read.start_offset + count;
    if (next < read.high_watermark) response.set_next_page_token(TokenAfter(std::to_string(next.value())));
    call.RespondWith(response);
  }

  // --- Usage: the hours that are in the log, and what the nodes have counted since

  void GetUsage(PendingCall call, const v1::GetTopicUsageRequest& request) {
    const Result<const metadata::Topic*> topic = FindTopic(request.topic(), member_.image());
    if (!topic.ok()) return call.Fail(topic.status());
    const bool entitled = member_.authorizer.CheckTopic(call.principal(), security::Action::kDelete, (*topic)->id).ok();
    if (audit() == nullptr || !entitled) return call.RespondWith(v1::GetTopicUsageResponse());
    sums_[call] = {.topic = (*topic)->id};
    Read(call, kAuditUsage, partition::AtTime{std::max<int64_t>(member_.time.clock().WallMillis() - kUsageMs, 0)});
  }

  void AddUp(PendingCall call, const Records& records, const partition::FetchResult& read) {
    Sum& sum = sums_.at(call);
    v1::TopicUsage usage;
    for (const v1::Record& record : records) {
      if (record.key() == sum.topic.bytes() && usage.ParseFromString(record.value())) sum.Add(usage);
    }
    if (read.next_offset < read.high_watermark) return Read(call, kAuditUsage, read.next_offset);
    v1::TopicRef topic;
    topic.set_topic_id(sum.topic.ToString());
    CallOtherNodes(member_, kGetRecentUsage, topic, [this, call](const std::vector<std::string>& recent) { AnswerUsage(call, recent); });
  }

  void AnswerUsage(PendingCall call, const std::vector<std::string>& recent) {
    Sum sum = std::move(sums_.extract(call).mapped());
    for (const v1::TopicUsage& usage : member_.authorizer.UsageOf(sum.topic)) sum.Add(usage);
    v1::GetTopicUsageResponse of_others;
    for (const std::string& bytes : recent) of_others.MergeFromString(bytes);
    for (const v1::TopicUsage& usage : of_others.usages()) sum.Add(usage);
    std::multimap<int64_t, const v1::TopicUsage*, std::greater<>> latest;
    for (const auto& [key, usage] : sum.rows) latest.emplace(usage.last_time_ms(), &usage);
    v1::GetTopicUsageResponse response;
    for (const auto& [time_ms, usage] : latest) {
      if (static_cast<size_t>(response.usages_size()) < kUsagesToldMax) *response.add_usages() = *usage;
    }
    response.set_recorded_since_ms(audit()->created_at_ms);
    call.RespondWith(response);
  }

  void GetRecentUsage(const RecentUsageCall& call) const {
    v1::GetTopicUsageResponse response;
    for (v1::TopicUsage& usage : member_.authorizer.UsageOf(Uuid::FromText(call.request().topic_id()).value_or(Uuid()))) {
      *response.add_usages() = std::move(usage);
    }
    call.Respond(response);
  }

  const MemberContext member_;
  std::map<PendingCall, size_t> page_sizes_;
  std::map<PendingCall, ReversePage> reverse_pages_;
  std::map<PendingCall, Sum> sums_;
};

}  // namespace

std::unique_ptr<CallService> MakeAuditCalls(const AccessContext& context) { return std::make_unique<AuditCalls>(context); }

}  // namespace flotilla::broker
