// One batch is in flight at a time and is retried until acknowledged. So an event may be duplicated after a leader change.
#include <chrono>
#include <deque>
#include <utility>

#include "flotilla/v1/records.pb.h"
#include "flotilla/v1/security.pb.h"
#include "server/broker/access/services.h"
#include "server/security/gate.h"
#include "server/security/permission.h"

namespace flotilla::broker {
namespace {

constexpr size_t kEventsPerBatch = 100;
constexpr size_t kUsagesPerBatch = 1000;
constexpr Duration kUsageEvery = std::chrono::hours(1);
constexpr Duration kWriteTimeout = std::chrono::seconds(5);
constexpr Duration kWriteAgainAfter = std::chrono::milliseconds(250);
// Longer than an election.
constexpr Duration kWarnAfter = std::chrono::seconds(10);

class Writer final : public AuditWriter, private AttemptSink {
 public:
  explicit Writer(const AccessContext& context) : context_(context), member_(context.member), usage_at_(member_.time.In(kUsageEvery)) {}
  ~Writer() override {
    if (attempt_ != 0) member_.dispatcher.Cancel(attempt_);
  }
  Writer(const Writer&) = delete;
  Writer& operator=(const Writer&) = delete;

  void Tick() override {
    if (attempt_ != 0 || write_at_ > member_.time.now()) return;
    const metadata::Topic* topic = member_.image().FindTopic(metadata::kSystemNamespace, metadata::kAuditTopic);
    if (topic == nullptr) MakeTopic();
    if (batches_.empty()) Gather();
    if (batches_.empty()) return;
    if (topic != nullptr) return Write(*topic);
    Failed(Status(Reason::kNoLeader, "the topic is not created yet; it needs live nodes for a majority of its replicas"));
  }

  std::optional<std::string> Warning() const override {
    if (failure_.ok() || member_.time.now() < failing_since_ + member_.time.Ticks(kWarnAfter)) return std::nullopt;
    return "AUDIT_UNWRITTEN: its audit events cannot be written to system/audit, and " +
           std::to_string(context_.gate.audit().totals().lost) + " are lost so far: " + std::string(failure_.message());
  }

  void Hurry() override {
    hurry_ = true;
    usage_at_ = 0;
    Tick();
  }

  bool busy() const override {
    return !batches_.empty() && (failure_.ok() || member_.time.now() < failing_since_ + member_.election_ticks);
  }

 private:
  struct Batch {
    uint32_t partition = 0;
    v1::RecordSet records = {};
  };

  void MakeTopic() {
    if (!member_.controller.leading() || !security::InUse(member_.image()) || make_at_ > member_.time.now()) return;
    make_at_ = member_.time.In(std::chrono::seconds(1));
    const int64_t retention_ms = security::SettingsOf(member_.image()).audit_retention_ms();
    context_.decisions.Submit(
        metadata::CreateTopic{
            .topic = {.topic_namespace = "", .name = std::string(metadata::kAuditTopic), .id = {}},
            .partition_count = 2,
            .configs = {{"batch_bytes_max", "4194304"}, {"record_bytes_max", "4194304"}, {"retention_ms", std::to_string(retention_ms)}},
            .system = true},
        [](const metadata::Answer&) {});
  }

  void Gather() {
    for (v1::AuditEvent& event : context_.gate.audit().Take(kEventsPerBatch, hurry_)) {
      if (batches_.empty()) batches_.push_back({.partition = kAuditEvents});
      event.set_node_id(static_cast<int32_t>(member_.self.value()));
      batches_.back().records.add_records()->set_value(event.SerializeAsString());
    }
    if (usage_at_ > member_.time.now()) return;
    usage_at_ = member_.time.In(kUsageEvery);
    size_t rows = 0;
    for (const auto& [topic, usages] : member_.authorizer.TakeUsage()) {
      for (const v1::TopicUsage& usage : usages) {
        if (rows++ % kUsagesPerBatch == 0) batches_.push_back({.partition = kAuditUsage});
        v1::Record& record = *batches_.back().records.add_records();
        record.set_key(std::string(topic.bytes()));
        record.set_value(usage.SerializeAsString());
      }
    }
  }

  void Write(const metadata::Topic& topic) {
    const Batch& next = batches_.front();
    Result<partition::PreparedBatch> batch = partition::PrepareBatch(partition::RecordBuffer::CopyOf(next.records.SerializeAsString()), {});
    if (!batch.ok()) return Failed(batch.status());
    attempt_ = member_.dispatcher.Start({.partition = {.topic = topic.id, .partition = next.partition},
                                         .group = topic.partitions.at(next.partition)->group,
                                         .deadline = member_.time.In(kWriteTimeout),
                                         .operation = ForwardAppend{.batch = *std::move(batch)}},
                                        0, *this);
  }

  void OnAttempt(uint64_t /*token*/, AttemptAnswer answer) override {
    attempt_ = 0;
    if (!answer.status.ok()) return Failed(answer.status);
    failure_ = {};
    batches_.pop_front();
    Tick();
  }

  void Failed(const Status& why) {
    if (std::exchange(failure_, why).ok()) failing_since_ = member_.time.now();
    write_at_ = member_.time.In(kWriteAgainAfter);
  }

  const AccessContext context_;
  const MemberContext member_;
  std::deque<Batch> batches_;
  uint64_t attempt_ = 0;
  raft::Tick usage_at_;
  raft::Tick write_at_ = 0;
  raft::Tick make_at_ = 0;
  Status failure_;  // of the last attempt
  raft::Tick failing_since_ = 0;
  bool hurry_ = false;
};

}  // namespace

std::unique_ptr<AuditWriter> MakeAuditWriter(const AccessContext& context) { return std::make_unique<Writer>(context); }

}  // namespace flotilla::broker
