#include "server/daemon/last_failure.h"

#include <gmock/gmock.h>

#include <filesystem>
#include <fstream>

#include "server/errors/refusal.h"
#include "tests/support/scratch_directory.h"

namespace flotilla {
namespace {

TEST(FailureNoteTest, LaterRunsReportTheFailure) {
  const ScratchDirectory scratch;
  {
    FailureNote first(scratch.path());
    EXPECT_EQ(first.last(), std::nullopt);
    const auto size = std::filesystem::file_size(scratch / "FAILURE");
    first.Write(Status(Reason::kStorageFailed, "a sync\nfailed"), 1'234'567'890'123);
    EXPECT_EQ(std::filesystem::file_size(scratch / "FAILURE"), size) << "it needs no free space on a full disk";
  }
  for (int run = 0; run < 2; ++run) {
    const FailureNote next(scratch.path());
    ASSERT_TRUE(next.last().has_value());
    EXPECT_EQ(next.last()->reason, "STORAGE_FAILED");
    EXPECT_EQ(next.last()->time_ms, 1'234'567'890'123);
    EXPECT_EQ(next.last()->text, "a sync failed");
  }
}

TEST(FailureNoteTest, TheLastOneCounts) {
  const ScratchDirectory scratch;
  FailureNote note(scratch.path());
  note.Write(Status(Reason::kStorageFailed, std::string(10'000, 'x')), 1);
  note.Write(Refuse(Refusal::kInternal, "short"), 2);
  const FailureNote next(scratch.path());
  EXPECT_EQ(next.last()->reason, "INTERNAL");
  EXPECT_EQ(next.last()->text, "short");
}

TEST(FailureNoteTest, AnUnusableFileIsNotAnError) {
  FailureNote nowhere("/no/such/directory");
  nowhere.Write(Status(Reason::kStorageFailed, "x"), 1);
  EXPECT_EQ(nowhere.last(), std::nullopt);
  const ScratchDirectory scratch;
  for (const char* text : {"", "\n", "STORAGE_FAILED", "STORAGE_FAILED x\n", "<html> 12\n", "STORAGE_FAILED -1\n"}) {
    std::ofstream(scratch / "FAILURE") << text;
    EXPECT_EQ(FailureNote(scratch.path()).last(), std::nullopt) << text;
  }
}

}  // namespace
}  // namespace flotilla
