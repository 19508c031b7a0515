#include "deploy/service/process_exit.h"

#include <glog/logging.h>

#include <cstdio>
#include <cstdlib>

#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/lsan_interface.h>
#endif

namespace flotilla {

void ExitProcess(int code) {
  google::FlushLogFiles(google::GLOG_INFO);
  std::fflush(stdout);  // also std::cout, which has no buffer of its own
#ifdef __SANITIZE_ADDRESS__
  __lsan_do_leak_check();  // otherwise an exit handler
#endif
  std::_Exit(code);
}

}  // namespace flotilla
