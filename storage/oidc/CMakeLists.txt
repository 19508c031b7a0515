# Only programs that contact a provider or a schema registry link libcurl.
find_library(FLOTILLA_JOSE jose REQUIRED)       # libjose-dev
find_library(FLOTILLA_JANSSON jansson REQUIRED) # libjansson-dev
flotilla_library(
  flotilla_oidc
  SOURCES json.cc jwt.cc oauth.cc
  PUBLIC flotilla_base
  PRIVATE ${FLOTILLA_JOSE} ${FLOTILLA_JANSSON})
flotilla_library(flotilla_oidc_curl SOURCES curl_http.cc PUBLIC flotilla_oidc PRIVATE ${FLOTILLA_CURL})
