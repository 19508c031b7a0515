find_library(FLOTILLA_JOSE jose REQUIRED)       # libjose-dev
find_library(FLOTILLA_JANSSON jansson REQUIRED) # libjansson-dev
flotilla_library(
  flotilla_oidc
  SOURCES json.cc jwt.cc oauth.cc
  PUBLIC flotilla_base
  PRIVATE ${FLOTILLA_JOSE} ${FLOTILLA_JANSSON})
