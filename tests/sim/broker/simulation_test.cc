// The simulator itself: the same seed is the same run, in this process and in another one.
#include "tests/sim/broker/simulation.h"

#include <glog/logging.h>
#include <gmock/gmock.h>

#include <sstream>
#include <string>

#include "tests/sim/another_process.h"

namespace flotilla::sim::broker {
namespace {

// Failures of disks are what the runs are made of.
const int kQuiet = FLAGS_minloglevel = google::GLOG_FATAL;

// A test for each seed: with a sanitizer all of them take longer than a test may.
std::string NameOf(const testing::TestParamInfo<uint64_t>& seed) { return std::to_string(seed.param); }

class SameSeedTest : public testing::TestWithParam<uint64_t> {};
TEST_P(SameSeedTest, IsTheSameRun) {
  const SeedReport first = RunSeed(GetParam(), {});
  const SeedReport second = RunSeed(GetParam(), {});
  EXPECT_EQ(first.trace_hash, second.trace_hash);
  EXPECT_EQ(first.events, second.events);
  EXPECT_EQ(first.tally.Encode(), second.tally.Encode());
  EXPECT_EQ(first.trace_hash, HashInAnotherProcess([&] { return RunSeed(GetParam(), {}).trace_hash; }));
}
INSTANTIATE_TEST_SUITE_P(BrokerSimulation, SameSeedTest, testing::Range<uint64_t>(1, 9), NameOf);
INSTANTIATE_TEST_SUITE_P(WorkQueue, SameSeedTest, testing::Values<uint64_t>(90'000'001), NameOf);
INSTANTIATE_TEST_SUITE_P(VolumeFaults, SameSeedTest, testing::Values<uint64_t>(120'000'001), NameOf);

TEST(BrokerSimulationTest, WritingTheTraceChangesNothing) {
  std::ostringstream text;
  const SeedReport traced = RunSeed(3, {.mode = Trace::Mode::kPrintAll, .out = &text});
  EXPECT_EQ(traced.trace_hash, RunSeed(3, {}).trace_hash);
  EXPECT_THAT(text.str(), ::testing::HasSubstr("the cluster heals"));
}

// Each of them found something once: in the broker, or in what was asked of it.
constexpr uint64_t kSeedsThatFoundSomething[] = {
    21,     // a node that was restarted listed what it found on its disk, which was older than what it had told before
    36,     // after the metadata went on alone a new partition was given to three nodes that were lost
    79,     // the same, and a producer waited for it for good
    156,    // the end waited for a move to a node that is dead, which waits ten minutes
    302,    // a sound replica was built anew at once, and what was acknowledged with its help was left with one
    337,    // a node that had just been removed told a new producer that node 4 does not exist, for good
    356,    // a damaged node was upgraded when all was over, and nobody started it again
    543,    // the replica of a topic that came and went between two images was never deleted
    574,    // a new partition was given to three nodes that were lost, as in seed 36, while disks are sick
    660,    // a voter was built anew in the middle of a move, and its node was lost: the move had no end
    1100,   // what a node had said before it was upgraded arrived last, and stood in the metadata for ever
    1259,   // a node that was about to hear of its removal was taken for one that forgot a call
    1431,   // a node with damaged metadata told a producer, for good, that the data are lost
    1630,   // a decommission left two voters while the fourth node was away, and the disk of one was damaged
    1697,   // clients that waited for one block of ids were told twice that it does not come, which ended the node
    1702,   // a partition that was getting its replicas back was told to stand alone again
    1750,   // the end wrote through a node whose decommission ended meanwhile
    1770,   // a replica that had left its group was to come back to a node that was lost: the move had no end
    1825,   // a refusal of an earlier term made a follower's node forget for good who leads
    1909,   // a sick disk that nobody wrote to was never found sick
    2089,   // a replica whose configuration was damaged was never deleted
    2120,   // a replica that was given up is deleted when its group has gone on alone twice
    2400,   // the same as 2089
    2574,   // bits flipped in a second copy of a partition that had lost one with the same machine
    3090,   // a decommission waited for a dead node's vote where four others vote
    4708,   // the end made a topic of three replicas with two nodes that can take one
    5345,   // a leadership that goes home while nobody works was taken for something left over
    5469,   // a replica was damaged while it was built anew, and the move had no end
    5742,   // a node with damaged metadata ends whenever it starts, and deletes nothing
    9303,   // the same request to go on alone was taken for another one, because another log was the newest by then
    11037,  // a topic that nobody was told of had all its replicas on the lost disks, and nobody gave it up
    12344,  // a machine came back empty, and every seed that it had was removed from the cluster
    19375,  // a machine that came back as another node told for good that the leader is not there
    20473,  // a record that was appended while the end read everything was taken for a lost one
    20931,  // a lost node was removed in the last moment, and the end did not wait for what it had
    22032,  // in the middle of a move two that the placement took for a majority could elect nobody, and nobody could give them up
    25626,  // the creation of a topic was answered when a partition of it had been lost and the topic given up
    30209,  // a move back to a lost node could not be called off once more, and nobody removed the node
    66448,  // where all disks are sick no metadata leader stayed for long enough to end a balancing
    76330,  // a new replica that had heard of no member was damaged, and told a producer for good that the data are lost

    10000147,  // a node left a group in the moment of an election, and took the word of nobody about who leads since
    20000025,  // a dropped partition outlived its node in the executor's queue (only AddressSanitizer sees it)
    90000523,  // the run ended after a node had applied a topic's deletion, and before the replica's deletion was synced

    6091068,    // the final check repeated a topic's creation after a deletion with an unknown outcome
    10000082,   // a delayed registration gave a removed node another id, and the node never learned of its removal
    22516777,   // a conditional write got a non-retriable error when the leader's disk failed
    25471610,   // the readers of a node that had booted with a slow disk never healed, and fetches piled up there
    26088000,   // two nodes that are no seeds were initialized concurrently, and each created a cluster
    41236468,   // a node that is no seed persisted its init plan and crashed; a second init left it out
    41270822,   // a purged topic was assigned again below feature level 9, which the checker did not allow for
    36087582,   // three of five clocks drifted by 18 to 29 percent, and retention deleted records early
    46088209,   // a node created its replica only after the replication factor had been lowered
    46090174,   // a removed replica reported a term that never had a leader, and the other nodes ignored the real leader for good
    53394301,   // a leader that replayed a deletion told a subscriber that an undeleted topic is gone
    56147133,   // the only voter after a recovery had a program that was too old
    78101387,   // slow disks were never idle together, and the end compared the metadata just after a commit
    78887672,   // a voter was decommissioned before the failure of another was detected, and the metadata lost its quorum
    96087772,   // a damaged node with an old version was never upgraded, so it never learned of its removal
    112516919,  // a group needed two minutes for its backlog, at three records a fetch
    116087598,  // on slow disks every Commit timed out, and the retries kept the partition overloaded
    116087825,  // the final reads timed out at removed nodes
    116147192,  // a copy ended in a gap, and after a restart the auditor waited for its upload
    116147229,  // with a block for each batch, two footers were larger than the cache
    116087870,  // a slow disk needed over ten minutes for objects of one batch each
    118887559,  // a topic waited for five replicas on four nodes
    123394133,  // a restored majority reused a group id, and an intact node gave the old replica to another topic
    123394213,  // the only survivor of the seeds had just been removed
    123394288,  // a leader that lacked a committed entry never committed its own, which the checker did not allow for
    123394674,  // the only survivor of the seeds did not know the other nodes yet
    123396069,  // a restored majority sent a snapshot with an earlier metadata version, and the node crashed
    123396494,  // restored replicas that had moved away elected a leader, acknowledged a record, and let each other be deleted
    123398236,  // a leader's confirmation arrived after the leader had lost its volume
    123401803,  // restored replicas that had moved away committed a record after their comparison had begun
    123408730,  // two nodes that were restored from before a topic's creation used its first term again
    123419504,  // an empty replica served another topic under its old label, by which the checker knew the records
    128101095,  // a restored voter elected a second leader of one term, and the logs diverged unnoticed
};

class SeedTest : public testing::TestWithParam<uint64_t> {};
TEST_P(SeedTest, StaysClean) { EXPECT_EQ(RunSeed(GetParam(), {}).failure, ""); }
INSTANTIATE_TEST_SUITE_P(FoundSomething, SeedTest, testing::ValuesIn(kSeedsThatFoundSomething), NameOf);

TEST(BrokerSimulationTest, AnotherSeedIsAnotherRun) { EXPECT_NE(RunSeed(3, {}).trace_hash, RunSeed(4, {}).trace_hash); }

}  // namespace
}  // namespace flotilla::sim::broker
