// The output of the backup commands, as text or JSON.
#pragma once

#include <string>

#include "client/cli/session.h"
#include "client/copy/backup/prune.h"
#include "client/copy/backup/restore.h"
#include "client/copy/backup/verify.h"

namespace flotilla::cli {

void PrintCreatedBackup(Session& session, const copy::BackupSummary& summary);
void PrintBackupCatalog(Session& session, const copy::BackupCatalog& catalog);
void PrintBackupVerification(Session& session, const copy::BackupVerification& result);
// "2 backups and 5 data files (1.5MiB)"
std::string PrunePlanText(const copy::PrunePlan& plan);
void PrintPrunePlan(Session& session, const copy::PrunePlan& plan, bool dry_run);
void PrintRestoreReport(Session& session, const copy::RestoreReport& report, bool dry_run);
// "the committed offsets of billing, and the queues mailer"
std::string RestoredConsumersText(const copy::RestoreReport& report);
// In Prometheus's text format.
std::string BackupMetricsText(const std::string& place, const copy::BackupSummary& summary);

}  // namespace flotilla::cli
