# Code generated from the Protocol Buffers and Cap'n Proto schemas, compiled without our warnings.

set(generated ${CMAKE_BINARY_DIR}/schema)
file(MAKE_DIRECTORY ${generated})
add_library(capstan_schema STATIC)
target_include_directories(capstan_schema SYSTEM PUBLIC ${generated})
target_link_libraries(capstan_schema PUBLIC PkgConfig::PROTOBUF CapnProto::capnp)
if(CapnProto_VERSION VERSION_LESS 2)
  # Clang and GCC 14 reject the headers of Cap'n Proto 0.9 from C++20 on.
  set_target_properties(capstan_schema PROPERTIES CXX_STANDARD 17)
endif()

file(GLOB protos RELATIVE ${CMAKE_SOURCE_DIR} CONFIGURE_DEPENDS net/schema/*.proto)
list(TRANSFORM protos REPLACE "(.+)\\.proto" "${generated}/\\1.pb.cc" OUTPUT_VARIABLE proto_sources)
list(TRANSFORM protos REPLACE "(.+)\\.proto" "${generated}/\\1.pb.h" OUTPUT_VARIABLE proto_headers)
add_custom_command(OUTPUT ${proto_sources} ${proto_headers}
  COMMAND ${PROTOC} --cpp_out=${generated} -I. ${protos}
  DEPENDS ${protos}
  WORKING_DIRECTORY ${CMAKE_SOURCE_DIR}
  COMMENT "Compiling the Protocol Buffers schemas"
  VERBATIM)
set(protoc_locals schemas file_default_instances _static_init2_ file_message_globals)
capstan_unit(capstan_schema kv LOCAL ${protoc_locals}
  FILES ${generated}/net/schema/kv.pb.cc ${generated}/net/schema/rpc.pb.cc)
capstan_unit(capstan_schema services COLD LOCAL ${protoc_locals} FILES ${proto_sources})

file(GLOB schemas CONFIGURE_DEPENDS net/schema/*.capnp)
set(CAPNPC_SRC_PREFIX ${CMAKE_SOURCE_DIR}/net/schema)
set(CAPNPC_OUTPUT_DIR ${generated})
capnp_generate_cpp(capnp_sources capnp_headers ${schemas})
target_sources(capstan_schema PRIVATE ${capnp_sources})

add_custom_target(capstan_generated DEPENDS ${proto_headers} ${capnp_headers})
add_dependencies(capstan_schema capstan_generated)
