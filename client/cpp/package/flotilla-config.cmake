# find_package(flotilla) gives two targets: flotilla::client, and flotilla::protos for the generated code alone.
include(CMakeFindDependencyMacro)
find_dependency(glog CONFIG)
find_dependency(Protobuf)
find_dependency(gRPC CONFIG)
include(${CMAKE_CURRENT_LIST_DIR}/flotilla-targets.cmake)
