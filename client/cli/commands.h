// The commands, a function for each noun; some verbs of cluster, topic, partition, group and queue have files of their own. Each adds
// its part to the command line; the callback of a chosen command sets Session::action, which is run once all of the line is parsed.
#pragma once

#include "client/cli/command_line.h"

namespace flotilla::cli {

class Session;

void AddClusterCommands(Command app, Session& session);
void AddQuorumCommand(Command cluster, Session& session);
void AddUpgradeCommand(Command cluster, Session& session);
void AddBalanceCommand(Command cluster, Session& session);
void AddConfigCommand(Command cluster, Session& session);
void AddNodeCommands(Command app, Session& session);
void AddTopicCommands(Command app, Session& session);
void AddTopicDeleteCommand(Command topic, Session& session);
void AddPartitionCommands(Command app, Session& session);
void AddMoveCommands(Command partition, Session& session);
void AddUnsafeRecoverCommand(Command partition, Session& session);
void AddGroupCommands(Command app, Session& session);
void AddGroupResetCommand(Command group, Session& session);
void AddGroupSkipCommand(Command group, Session& session);
void AddQueueCommands(Command app, Session& session);
void AddQueueJobCommands(Command queue, Session& session);
void AddQueueRunCommand(Command queue, Session& session);
void AddTransactionCommands(Command app, Session& session);
void AddProduceCommand(Command app, Session& session);
void AddConsumeCommand(Command app, Session& session);
void AddSchemaCommands(Command app, Session& session);
void AddKeyCommands(Command app, Session& session);
void AddLockCommands(Command app, Session& session);
void AddKvCommands(Command app, Session& session);
void AddBackupCommands(Command app, Session& session);
void AddMirrorCommands(Command app, Session& session);
void AddTierCommands(Command app, Session& session);
void AddExportCommand(Command app, Session& session);
void AddPerfCommands(Command app, Session& session);
void AddConsoleCommand(Command app, Session& session);
void AddCallCommand(Command app, Session& session);
void AddCertCommands(Command app, Session& session);
void AddProfileCommands(Command app, Session& session);
void AddLoginCommands(Command app, Session& session);
void AddUserCommands(Command app, Session& session);
void AddAclCommands(Command app, Session& session);
void AddAuthCommands(Command app, Session& session);
void AddProviderCommands(Command auth, Session& session);
void AddQuotaCommands(Command app, Session& session);
void AddVersionCommand(Command app, Session& session);
void AddCompletionCommand(Command root, Session& session);

}  // namespace flotilla::cli
