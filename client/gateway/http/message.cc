#include "client/gateway/http/message.h"
