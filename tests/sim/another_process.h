#pragma once

#include <gtest/gtest.h>
#include <sys/wait.h>
#include <unistd.h>

#include <functional>
#include <memory>
#include <string>
#include <vector>

namespace flotilla::sim {

// The hash as another process computes it, with memory laid out differently.
inline uint64_t HashInAnotherProcess(const std::function<uint64_t()>& run) {
  int pipe_ends[2];
  EXPECT_EQ(pipe(pipe_ends), 0);
  const pid_t process = fork();
  if (process == 0) {
    std::vector<std::unique_ptr<std::string>> elsewhere;
    for (size_t i = 1; i < 1000; ++i) elsewhere.push_back(std::make_unique<std::string>(i * 7 % 300, 'x'));
    for (size_t i = 0; i < elsewhere.size(); i += 2) elsewhere[i].reset();
    const uint64_t hash = run();
    _exit(write(pipe_ends[1], &hash, sizeof(hash)) == sizeof(hash) ? 0 : 1);
  }
  close(pipe_ends[1]);
  uint64_t hash = 0;
  EXPECT_EQ(read(pipe_ends[0], &hash, sizeof(hash)), static_cast<ssize_t>(sizeof(hash)));
  close(pipe_ends[0]);
  waitpid(process, nullptr, 0);
  return hash;
}

}  // namespace flotilla::sim
