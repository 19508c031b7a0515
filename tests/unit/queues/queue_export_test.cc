// A queue's state in another cluster.
#include "server/coordinator/queues/queue_export.h"

#include "tests/unit/queues/scene.h"

namespace flotilla::queues {
namespace {

using namespace std::chrono_literals;
using testing::ElementsAre;
using testing::SizeIs;

// A topic's name is the letter of its id. It has two partitions.
class QueueExportTest : public QueueScene {
 protected:
  v1::QueueState Exported(char hidden = 0) {
    return Export(queue(), [hidden](const Uuid& topic) {
      return topic.bytes()[0] == hidden ? std::nullopt : std::optional(std::string(1, topic.bytes()[0]));
    });
  }
  Status Imported(const v1::QueueState& state) {
    const auto resolve = [](const std::string& topic, uint32_t partition) -> Result<ImportedPartition> {
      if (topic.size() != 1 || partition > 1) return Status(Reason::kInvalidArgument, "no such partition");
      return ImportedPartition{.topic = TopicId(topic[0])};
    };
    return Import(state, resolve, table());
  }
};

TEST_F(QueueExportTest, AnImportContinuesWithoutTheLeases) {
  OrderByKey();
  ASSERT_TRUE(queue().Subscribe("m").ok());
  for (const char* key : {"done", "letter", "dead", "retried", "held", "held"}) Read(key);
  const std::vector<Delivery> taken = Take();
  Done(taken.at(0).receipt);
  Reject(taken.at(1).receipt);
  WriteDeadLetters(7);
  Reject(taken.at(2).receipt);
  Retry(taken.at(3).receipt, 500);
  v1::QueueState state = Exported();
  table().Delete("mailer");
  ASSERT_TRUE(Imported(state).ok());
  FailOver();

  // The job whose dead letter was not written gets its last attempt back.
  ASSERT_TRUE(state.jobs(0).dead());
  state.mutable_jobs(0)->set_dead(false);
  state.mutable_jobs(0)->set_failed_attempts(0);
  EXPECT_EQ(Exported().DebugString(), state.DebugString());
  EXPECT_THAT(queue().dead_jobs(), SizeIs(0));
  EXPECT_THAT(TakeOffsets(), ElementsAre(2, 4));
  Pass(500ms);
  EXPECT_EQ(Take().at(0).attempt, 2u);
  EXPECT_EQ(queue().Redrive(mails_), 1u);
}

TEST_F(QueueExportTest, AnImportReplacesOnlyItsTopicsAndMakesTheirReceiptsStale) {
  topics_.insert(TopicId('x'));
  Read();
  Read({}, 0ms, *queue().AddSource({.key = {.topic = TopicId('x')}}));
  const std::vector<Delivery> taken = Take();
  ASSERT_TRUE(Imported(Exported('x')).ok());
  FailOver();
  EXPECT_THAT(Take(), SizeIs(1));
  EXPECT_EQ(Done(taken.at(0).receipt), kStale);
  EXPECT_EQ(Done(taken.at(1).receipt), kApplied);
}

TEST_F(QueueExportTest, ATruncatedExportSkipsNoJob) {
  ReadMany(limits::kExportedJobsMax + 5);
  const v1::QueueState state = Exported();
  EXPECT_TRUE(state.truncated());
  EXPECT_EQ(static_cast<size_t>(state.jobs_size()), limits::kExportedJobsMax);
  EXPECT_EQ(state.sources(0).next_offset(), state.jobs_size());
}

TEST_F(QueueExportTest, AnInvalidStateChangesNothing) {
  ReadMany(2);
  Write();
  const std::vector<void (*)(v1::QueueState&)> damages = {
      [](v1::QueueState& state) { state.set_queue("a b"); },
      [](v1::QueueState& state) { state.mutable_settings()->set_deliveries_max(-1); },
      [](v1::QueueState& state) { state.mutable_jobs(0)->set_source(1); },
      [](v1::QueueState& state) { state.mutable_jobs(0)->set_offset(-1); },
      [](v1::QueueState& state) { state.mutable_jobs(1)->set_offset(0); },
      [](v1::QueueState& state) { state.mutable_jobs(1)->set_offset(2); },
      [](v1::QueueState& state) { state.mutable_sources(0)->set_partition(2); },
      [](v1::QueueState& state) { state.mutable_sources(0)->set_written_end_offset(-1); },
      [](v1::QueueState& state) { state.add_sources()->set_topic("m"); },
      [](v1::QueueState& state) { state.add_topics()->set_topic("missing"); },
      [](v1::QueueState& state) { state.add_subscription(""); },
  };
  for (const auto damage : damages) {
    v1::QueueState state = Exported();
    damage(state);
    EXPECT_FALSE(Imported(state).ok()) << state.DebugString();
    EXPECT_FALSE(table().has_changes());
  }
}

}  // namespace
}  // namespace flotilla::queues
