
#include <memory>

#include "client/cli/admin_text.h"
#include "client/cli/commands.h"
#include "client/cli/exit_codes.h"
#include "client/cli/session.h"
#include "client/cli/table.h"
#include "client/text/text.h"
#include "flotilla/v1/admin.pb.h"

namespace flotilla::cli {
namespace {

struct RecoverOptions {
  std::string partition;
  int32_t keep = 0;
  bool accept = false;
  bool begin_anew = false;
};

void PrintReplicas(Session& session, const v1::UnsafeRecoverPartitionResponse& response) {
  Table table({"NODE", "EPOCH", "START", "COMMITTED", "END", "KEPT", "FAULT"});
  for (const v1::LeftReplica& replica : response.replicas()) {
    table.Add({std::to_string(replica.node_id()), std::to_string(replica.last_epoch()), std::to_string(replica.log_start_offset()),
               std::to_string(replica.high_watermark()), std::to_string(replica.log_end_offset()),
               replica.node_id() == response.recovery().kept_node_id() ? "yes" : "no", replica.fault()});
  }
  table.Print(session.out());
}

// What is at risk, in words; both tenses.
void SayWhatIsLost(Session& session, const v1::UnsafeRecovery& recovery, bool done) {
  const std::string end = std::to_string(recovery.lost_from_offset());
  const std::string uncertain = std::to_string(recovery.uncertain_from_offset());
  session.Say(std::string(done ? "given up: " : "would be given up: ") + "the replicas on nodes " + NodesText(recovery.lost_node_ids()));
  session.Say(std::string(done ? "lost: " : "would be lost: ") + "every acknowledged record at offset " + end +
              " and above, if there were any; these offsets are reused");
  if (recovery.uncertain_from_offset() < recovery.lost_from_offset()) {
    session.Say(std::string(done ? "kept: " : "would be kept: ") + "offsets " + uncertain + " to " +
                std::to_string(recovery.lost_from_offset() - 1) + ", which node " + std::to_string(recovery.kept_node_id()) +
                " has and does not know to be committed: they may never have been acknowledged");
  }
  session.Say("transactions that wrote to this partition, if there were any, may lose their atomicity; open ones are aborted");
}

void SayWhatIsForgotten(Session& session, const std::string& partition, const v1::UnsafeRecovery& recovery, bool done) {
  session.Say(std::string(done ? "given up: " : "would be given up: ") + "the replicas on nodes " + NodesText(recovery.lost_node_ids()));
  session.Say(std::string(done ? "forgotten: " : "would be forgotten: ") + "everything in " + partition +
              "; of system/coordinators that is the membership and the committed offsets of this partition's consumer groups. Such a "
              "group restarts at its members' start position, by default the earliest offset, so records are redelivered. The "
              "locks and key-value entries of this partition are lost too");
}

int Recover(Session& session, const RecoverOptions& options) {
  const std::optional<v1::PartitionRef> ref = ParsePartition(options.partition);
  if (!ref) return session.FailUsage("'" + options.partition + "' is not a partition; write TOPIC/NUMBER");
  v1::UnsafeRecoverPartitionRequest request;
  *request.mutable_partition() = *ref;
  request.set_keep_node_id(options.keep);
  request.set_accept_data_loss(options.accept);
  request.set_begin_anew(options.begin_anew);
  request.set_validate_only(!options.accept);
  v1::UnsafeRecoverPartitionResponse response;
  if (client::Error error = session.Call(request, &response); !error.ok()) {
    return session.Fail(error);
  }
  if (session.json()) {
    session.PrintJson(response);
  } else {
    PrintReplicas(session, response);
  }
  if (options.begin_anew) {
    SayWhatIsForgotten(session, options.partition, response.recovery(), options.accept);
  } else {
    SayWhatIsLost(session, response.recovery(), options.accept);
  }
  if (options.accept) return kExitOk;
  session.Say("nothing was done; add --i-accept-data-loss to do it");
  return kExitPrecondition;
}

}  // namespace

void AddUnsafeRecoverCommand(Command partition, Session& session) {
  const Command command =
      partition.AddCommand("unsafe-recover", "Recover a partition from one replica after permanent loss of its quorum; can lose data");
  auto options = std::make_shared<RecoverOptions>();
  command.AddOption("PARTITION", options->partition, "The partition, as TOPIC/NUMBER").Required();
  const Option keep = command.AddOption("--keep-node", options->keep,
                                        "Id of the node whose replica is kept; default: the one with the most up-to-date log");
  command.AddFlag("--begin-anew", options->begin_anew, "Start with an empty log if no replica survives; only for system topics")
      .Excludes(keep);
  command.AddFlag("--i-accept-data-loss", options->accept,
                  "Perform the recovery; without this flag the command only shows what would be lost");
  command.OnParsed([&session, options] { session.action = [&session, options] { return Recover(session, *options); }; });
}

}  // namespace flotilla::cli
