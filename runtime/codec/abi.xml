<abi-corpus version='2.1' architecture='elf-amd-x86_64' soname='libmidge-codec.so.2'>
  <elf-function-symbols>
    <elf-symbol name='codec_ack_check' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_ack_delay' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_ack_encode' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_ack_read' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_ack_reply_check' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_ack_reply_encode' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_ack_reply_read' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_ack_reply_split' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_arena_ok' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_arena_on' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_arena_take' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_base64_decode' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_base64_encode' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_base64_size' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_capture_error_text' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_capture_next' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_capture_write_header' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_capture_write_record' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_client_at_verb' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_client_check' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_client_encode' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_client_error_text' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_client_init' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_client_messages_taken' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_client_next' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_client_payload_left' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_client_payload_taken' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_connect_copy' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_connect_defaults' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_connect_read' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_connect_write' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_duration_error_text' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_duration_read' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_duration_text' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_event_check' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_event_encode' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_event_error_text' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_event_from_value' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_event_name' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_event_to_value' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_fabric_at_verb' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_fabric_check' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_fabric_encode' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_fabric_error_text' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_fabric_messages_taken' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_fabric_msg_room' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_fabric_next' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_fabric_payload_left' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_fabric_payload_taken' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_fabric_queue_next' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_fabric_verb_name' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_gateway_init' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_headers_begin' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_headers_block_is_valid' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_headers_end' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_headers_error_text' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_headers_field' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_headers_field_unchecked' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_headers_get' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_headers_get_unchecked' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_headers_name_is_valid' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_headers_next' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_headers_remove' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_headers_set' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_headers_set_unchecked' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_headers_strip' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_headers_value_is_valid' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_http_check' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_http_encode' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_http_error_text' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_http_has_token' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_http_init' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_http_may_close' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_http_next' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_http_no_body' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_info_read' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_info_write' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_js_pub_ack_read' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_js_response_read' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_json_again' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_json_array' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_json_array_end' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_json_bool' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_json_copy' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_json_decode' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_json_double' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_json_error_text' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_json_float' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_json_init' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_json_int' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_json_int64' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_json_key' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_json_key_is' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_json_next' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_json_null' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_json_object' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_json_object_end' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_json_put_bool' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_json_put_float' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_json_put_int' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_json_put_string' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_json_put_uint' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_json_raw' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_json_read' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_json_skip' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_json_string' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_json_uint' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_json_uint64' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_json_write' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_json_writer_on' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_leaf_connect_read' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_leaf_connect_write' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_leaf_init' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_mqtt_check' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_mqtt_encode' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_mqtt_error_text' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_mqtt_field_name' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_mqtt_filter_check' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_mqtt_filter_encode' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_mqtt_filter_next' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_mqtt_init' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_mqtt_next' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_mqtt_payload_left' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_mqtt_payload_taken' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_mqtt_property_check' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_mqtt_property_encode' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_mqtt_property_name' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_mqtt_property_next' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_mqtt_reason_is_valid' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_mqtt_reason_text' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_mqtt_text_is_portable' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_mqtt_type_name' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_nkey_decode_public' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_nkey_decode_seed' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_nkey_encode_public' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_nkey_encode_seed' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_nkey_is' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_out_byte' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_out_grow' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_out_ok' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_out_on' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_out_put' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_out_room' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_out_slice' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_protocol_guess' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_protocol_name' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_protocol_of' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_proxy_address' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_proxy_check' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_proxy_encode' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_proxy_error_text' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_proxy_init' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_proxy_next' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_pull_read' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_pull_read_exact' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_pull_write' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_quote' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_quote_ascii' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_quote_back' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_quote_char' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_raft_append_decode' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_raft_append_encode' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_raft_append_leader_term' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_raft_check' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_raft_decode' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_raft_encode' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_raft_entry_next' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_raft_entry_type_name' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_raft_error_text' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_raft_init' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_raft_kind_name' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_raft_kind_of' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_raft_next' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_read_client' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_read_mqtt' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_read_server' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_reader_at_boundary' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_reader_error_text' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_reader_for_client' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_reader_for_mqtt' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_reader_for_server' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_refusal_text' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_route_connect_read' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_route_connect_write' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_route_init' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_server_check' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_server_encode' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_server_error_text' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_server_init' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_server_msg_line' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_server_next' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_server_payload_left' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_server_payload_taken' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_size_read' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_slice_cmp' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_slice_eq' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_slice_eq_str' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_slice_first' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_slice_from' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_slice_make' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_slice_ptr' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_slice_starts' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_slice_str' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_subject_collide' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_subject_has_wildcard' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_subject_is_destination' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_subject_is_literal' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_subject_is_subscription' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_subject_is_valid' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_subject_matches' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_subject_scan' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_subject_subset' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_subject_to_topic' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_subject_to_topic_filter' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_subject_token' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_topic_filter_is_valid' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_topic_filter_to_subject' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_topic_is_valid' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_topic_to_subject' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_user_property_fits_header' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_user_property_from_header' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_user_property_to_header' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_value_bool' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_value_error_text' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_value_get' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_value_number' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_value_read_json' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_value_read_msgpack' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_value_text' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_value_write_json' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_value_write_msgpack' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_value_zero' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_version' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_version_number' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_wire_init' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_wire_learn' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_wire_next' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_wire_payload_left' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_wire_payload_taken' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_write_client' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_write_connect' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_write_json_member' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_write_mqtt' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_write_mqtt_ack' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_write_mqtt_bare' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_write_mqtt_connect' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_write_mqtt_property' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_write_mqtt_publish' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_write_mqtt_subscribe' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_write_mqtt_unsubscribe' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_write_msg' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_write_ping' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_write_pong' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_write_pub' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_write_publish' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_write_server' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_write_subscribe' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_write_unsubscribe' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_ws_check' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_ws_close_code_valid' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_ws_encode' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_ws_encode_close' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_ws_encode_head' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_ws_error_text' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_ws_init' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_ws_mask' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_ws_next' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
  </elf-function-symbols>
  <elf-variable-symbols>
    <elf-symbol name='codec_connect_table' size='32' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_info_table' size='32' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_js_error_table' size='32' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_leaf_connect_table' size='32' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_permission_table' size='32' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='codec_route_connect_table' size='32' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
  </elf-variable-symbols>
  <abi-instr address-size='64' path='client.c' language='LANG_C11'>
    <function-decl name='codec_client_next' mangled-name='codec_client_next' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_client_next'>
      <parameter type-id='72e602d5'/>
      <parameter type-id='78c0d1a1'/>
      <parameter type-id='fd012108'/>
      <return type-id='eca08624'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='server_client.c' language='LANG_C11'>
    <function-decl name='codec_server_next' mangled-name='codec_server_next' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_server_next'>
      <parameter type-id='241fb569'/>
      <parameter type-id='78c0d1a1'/>
      <parameter type-id='c170814c'/>
      <return type-id='eca08624'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='subject.c' language='LANG_C11'>
    <class-decl name='codec_subject' size-in-bits='192' is-struct='yes' visibility='default' id='9bcb5d8a'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='tokens' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='wildcards' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='empty_token' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='136'>
        <var-decl name='after_gt' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='144'>
        <var-decl name='blank' type-id='c894953d' visibility='default'/>
      </data-member>
    </class-decl>
    <function-decl name='codec_subject_scan' mangled-name='codec_subject_scan' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_subject_scan'>
      <parameter type-id='1cac9236'/>
      <return type-id='9bcb5d8a'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='ack.c' language='LANG_C11'>
    <type-decl name='bool' size-in-bits='8' id='c894953d'/>
    <enum-decl name='codec_ack_kind' id='dc758f43'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_ACK_ACK' value='0'/>
      <enumerator name='CODEC_ACK_NAK' value='1'/>
      <enumerator name='CODEC_ACK_PROGRESS' value='2'/>
      <enumerator name='CODEC_ACK_NEXT' value='3'/>
      <enumerator name='CODEC_ACK_TERM' value='4'/>
      <enumerator name='CODEC_ACK_UNKNOWN' value='5'/>
    </enum-decl>
    <enum-decl name='codec_refusal' id='9ee778b1'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_ACCEPTED' value='0'/>
      <enumerator name='CODEC_REFUSED_NO_ROOM' value='1'/>
      <enumerator name='CODEC_REFUSED_KIND' value='2'/>
      <enumerator name='CODEC_REFUSED_VERSION' value='3'/>
      <enumerator name='CODEC_REFUSED_TOO_LONG' value='4'/>
      <enumerator name='CODEC_REFUSED_PAYLOAD_SIZE' value='5'/>
      <enumerator name='CODEC_REFUSED_HEADER_SIZE' value='6'/>
      <enumerator name='CODEC_REFUSED_SUBJECT' value='7'/>
      <enumerator name='CODEC_REFUSED_REPLY' value='8'/>
      <enumerator name='CODEC_REFUSED_SID' value='9'/>
      <enumerator name='CODEC_REFUSED_QUEUE' value='10'/>
      <enumerator name='CODEC_REFUSED_ACCOUNT' value='11'/>
      <enumerator name='CODEC_REFUSED_NUMBER' value='12'/>
      <enumerator name='CODEC_REFUSED_TEXT' value='13'/>
      <enumerator name='CODEC_REFUSED_JSON' value='14'/>
      <enumerator name='CODEC_REFUSED_HEADER_NAME' value='15'/>
      <enumerator name='CODEC_REFUSED_HEADER_VALUE' value='16'/>
      <enumerator name='CODEC_REFUSED_HEADER_BLOCK' value='17'/>
      <enumerator name='CODEC_REFUSED_FLAGS' value='18'/>
      <enumerator name='CODEC_REFUSED_STRING' value='19'/>
      <enumerator name='CODEC_REFUSED_TOPIC' value='20'/>
      <enumerator name='CODEC_REFUSED_FILTER' value='21'/>
      <enumerator name='CODEC_REFUSED_QOS' value='22'/>
      <enumerator name='CODEC_REFUSED_PACKET_ID' value='23'/>
      <enumerator name='CODEC_REFUSED_PROPERTY' value='24'/>
      <enumerator name='CODEC_REFUSED_EMPTY_LIST' value='25'/>
      <enumerator name='CODEC_REFUSED_NO_TOPIC' value='26'/>
      <enumerator name='CODEC_REFUSED_NO_PAYLOAD' value='27'/>
      <enumerator name='CODEC_REFUSED_REASON_CODE' value='28'/>
      <enumerator name='CODEC_REFUSED_PARTIAL_EDIT' value='29'/>
    </enum-decl>
    <type-decl name='long int' size-in-bits='64' id='95e97e5e'/>
    <class-decl name='codec_ack' size-in-bits='192' is-struct='yes' visibility='default' id='371b80db'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='kind' type-id='dc758f43' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='rest' type-id='a410b97b' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_ack_reply' size-in-bits='896' is-struct='yes' visibility='default' id='8a2409b8'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='v2' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='domain' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='account_hash' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='stream' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='consumer' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='576'>
        <var-decl name='delivered' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='640'>
        <var-decl name='stream_seq' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='704'>
        <var-decl name='consumer_seq' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='768'>
        <var-decl name='timestamp' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='832'>
        <var-decl name='pending' type-id='9c313c2d' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='slice' size-in-bits='128' is-struct='yes' visibility='default' id='5a2a6949'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='ptr' type-id='9f7200cf' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='len' type-id='b59d7dce' visibility='default'/>
      </data-member>
    </class-decl>
    <typedef-decl name='__int64_t' type-id='95e97e5e' id='0c9942d2'/>
    <typedef-decl name='__uint64_t' type-id='f0981eeb' id='8910171f'/>
    <typedef-decl name='__uint8_t' type-id='002ac4a6' id='c51d6389'/>
    <typedef-decl name='codec_slice' type-id='5a2a6949' id='a410b97b'/>
    <typedef-decl name='int64_t' type-id='0c9942d2' id='9da381c4'/>
    <typedef-decl name='size_t' type-id='f0981eeb' id='b59d7dce'/>
    <typedef-decl name='slice' type-id='5a2a6949' id='1cac9236'/>
    <typedef-decl name='uint64_t' type-id='8910171f' id='9c313c2d'/>
    <typedef-decl name='uint8_t' type-id='c51d6389' id='b96825af'/>
    <type-decl name='unnamed-enum-underlying-type-32' is-anonymous='yes' size-in-bits='32' alignment-in-bits='32' id='9cac1fee'/>
    <type-decl name='unsigned char' size-in-bits='8' id='002ac4a6'/>
    <type-decl name='unsigned long int' size-in-bits='64' id='f0981eeb'/>
    <pointer-type-def type-id='8a2409b8' size-in-bits='64' id='c67a3b3e'/>
    <qualified-type-def type-id='371b80db' const='yes' id='c2c5bf9c'/>
    <pointer-type-def type-id='c2c5bf9c' size-in-bits='64' id='534ccb82'/>
    <qualified-type-def type-id='8a2409b8' const='yes' id='02aff213'/>
    <pointer-type-def type-id='02aff213' size-in-bits='64' id='73fa4fbb'/>
    <qualified-type-def type-id='b96825af' const='yes' id='2b61797f'/>
    <pointer-type-def type-id='2b61797f' size-in-bits='64' id='9f7200cf'/>
    <pointer-type-def type-id='9da381c4' size-in-bits='64' id='cb785ebf'/>
    <pointer-type-def type-id='1cac9236' size-in-bits='64' id='78c0d1a1'/>
    <pointer-type-def type-id='b96825af' size-in-bits='64' id='ae3e8ca6'/>
    <function-decl name='codec_ack_read' mangled-name='codec_ack_read' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_ack_read'>
      <parameter type-id='1cac9236'/>
      <return type-id='371b80db'/>
    </function-decl>
    <function-decl name='codec_ack_delay' mangled-name='codec_ack_delay' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_ack_delay'>
      <parameter type-id='1cac9236'/>
      <parameter type-id='cb785ebf'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_ack_check' mangled-name='codec_ack_check' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_ack_check'>
      <parameter type-id='534ccb82'/>
      <return type-id='9ee778b1'/>
    </function-decl>
    <function-decl name='codec_ack_encode' mangled-name='codec_ack_encode' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_ack_encode'>
      <parameter type-id='534ccb82'/>
      <parameter type-id='ae3e8ca6'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='b59d7dce'/>
    </function-decl>
    <function-decl name='codec_ack_reply_read' mangled-name='codec_ack_reply_read' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_ack_reply_read'>
      <parameter type-id='1cac9236'/>
      <parameter type-id='c67a3b3e'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_ack_reply_check' mangled-name='codec_ack_reply_check' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_ack_reply_check'>
      <parameter type-id='73fa4fbb'/>
      <return type-id='9ee778b1'/>
    </function-decl>
    <function-decl name='codec_ack_reply_encode' mangled-name='codec_ack_reply_encode' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_ack_reply_encode'>
      <parameter type-id='73fa4fbb'/>
      <parameter type-id='ae3e8ca6'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='b59d7dce'/>
    </function-decl>
    <function-decl name='codec_ack_reply_split' mangled-name='codec_ack_reply_split' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_ack_reply_split'>
      <parameter type-id='1cac9236'/>
      <parameter type-id='78c0d1a1'/>
      <parameter type-id='78c0d1a1'/>
      <return type-id='c894953d'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='base64.c' language='LANG_C11'>
    <enum-decl name='codec_base64' id='0b6b1940'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_BASE64_STD' value='0'/>
      <enumerator name='CODEC_BASE64_STD_RAW' value='1'/>
      <enumerator name='CODEC_BASE64_URL' value='2'/>
      <enumerator name='CODEC_BASE64_URL_RAW' value='3'/>
    </enum-decl>
    <pointer-type-def type-id='b59d7dce' size-in-bits='64' id='78c01427'/>
    <type-decl name='void' id='48b5725f'/>
    <function-decl name='codec_base64_size' mangled-name='codec_base64_size' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_base64_size'>
      <parameter type-id='b59d7dce'/>
      <parameter type-id='0b6b1940'/>
      <return type-id='b59d7dce'/>
    </function-decl>
    <function-decl name='codec_base64_encode' mangled-name='codec_base64_encode' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_base64_encode'>
      <parameter type-id='1cac9236'/>
      <parameter type-id='0b6b1940'/>
      <parameter type-id='ae3e8ca6'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_base64_decode' mangled-name='codec_base64_decode' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_base64_decode'>
      <parameter type-id='1cac9236'/>
      <parameter type-id='0b6b1940'/>
      <parameter type-id='ae3e8ca6'/>
      <parameter type-id='78c01427'/>
      <parameter type-id='78c01427'/>
      <return type-id='c894953d'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='capture.c' language='LANG_C11'>
    <type-decl name='char' size-in-bits='8' id='a84c031d'/>
    <enum-decl name='codec_direction' id='7601e7b0'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_FROM_DIALER' value='0'/>
      <enumerator name='CODEC_FROM_ACCEPTOR' value='1'/>
    </enum-decl>
    <enum-decl name='codec_protocol' id='976258e3'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_NO_PROTOCOL' value='0'/>
      <enumerator name='CODEC_NATS' value='1'/>
      <enumerator name='CODEC_NATS_ROUTE' value='2'/>
      <enumerator name='CODEC_NATS_GATEWAY' value='3'/>
      <enumerator name='CODEC_NATS_LEAF' value='4'/>
      <enumerator name='CODEC_MQTT' value='5'/>
      <enumerator name='CODEC_HTTP' value='6'/>
      <enumerator name='CODEC_WS' value='7'/>
      <enumerator name='CODEC_PROXY' value='8'/>
      <enumerator name='CODEC_RAFT' value='9'/>
    </enum-decl>
    <enum-decl name='codec_rc' id='eca08624'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_EVENT' value='0'/>
      <enumerator name='CODEC_MORE' value='1'/>
      <enumerator name='CODEC_ERROR' value='2'/>
    </enum-decl>
    <type-decl name='int' size-in-bits='32' id='95e97e5f'/>
    <class-decl name='codec_capture' size-in-bits='384' is-struct='yes' visibility='default' id='82ca5ab4'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='begun' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='header' type-id='4cb18634' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='offset' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='error' type-id='60bb5b30' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_capture_header' size-in-bits='128' is-struct='yes' visibility='default' id='4cb18634'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='protocol' type-id='976258e3' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='started' type-id='9c313c2d' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_capture_record' size-in-bits='320' is-struct='yes' visibility='default' id='4a1b37f0'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='time' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='connection' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='direction' type-id='7601e7b0' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='bytes' type-id='a410b97b' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_error' size-in-bits='128' is-struct='yes' visibility='default' id='60bb5b30'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='kind' type-id='95e97e5f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='offset' type-id='9c313c2d' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_out' size-in-bits='256' is-struct='yes' visibility='default' id='0ff1986a'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='ptr' type-id='ae3e8ca6' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='cap' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='len' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='grow' type-id='78adad91' visibility='default'/>
      </data-member>
    </class-decl>
    <pointer-type-def type-id='9ca3f125' size-in-bits='64' id='78adad91'/>
    <pointer-type-def type-id='82ca5ab4' size-in-bits='64' id='a87eb642'/>
    <pointer-type-def type-id='4a1b37f0' size-in-bits='64' id='5a144606'/>
    <pointer-type-def type-id='0ff1986a' size-in-bits='64' id='710f4d18'/>
    <qualified-type-def type-id='a84c031d' const='yes' id='9b45d938'/>
    <pointer-type-def type-id='9b45d938' size-in-bits='64' id='80f4b756'/>
    <qualified-type-def type-id='4cb18634' const='yes' id='79832899'/>
    <pointer-type-def type-id='79832899' size-in-bits='64' id='fc7911c9'/>
    <qualified-type-def type-id='4a1b37f0' const='yes' id='2581a129'/>
    <pointer-type-def type-id='2581a129' size-in-bits='64' id='0e1077b9'/>
    <function-decl name='codec_capture_next' mangled-name='codec_capture_next' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_capture_next'>
      <parameter type-id='a87eb642'/>
      <parameter type-id='78c0d1a1'/>
      <parameter type-id='5a144606'/>
      <parameter type-id='78c01427'/>
      <return type-id='eca08624'/>
    </function-decl>
    <function-decl name='codec_capture_write_header' mangled-name='codec_capture_write_header' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_capture_write_header'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='fc7911c9'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_capture_write_record' mangled-name='codec_capture_write_record' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_capture_write_record'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='0e1077b9'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_capture_error_text' mangled-name='codec_capture_error_text' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_capture_error_text'>
      <parameter type-id='95e97e5f'/>
      <return type-id='80f4b756'/>
    </function-decl>
    <function-type size-in-bits='64' id='9ca3f125'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='c894953d'/>
    </function-type>
  </abi-instr>
  <abi-instr address-size='64' path='client.c' language='LANG_C11'>
    <array-type-def dimensions='1' type-id='e3c66b1e' size-in-bits='1024' id='2435b570'>
      <subrange length='8' type-id='f0981eeb' id='56e0c0b1'/>
    </array-type-def>
    <enum-decl name='codec_phase' id='f6b07fe2'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_IN_LINE' value='0'/>
      <enumerator name='CODEC_IN_PAYLOAD' value='1'/>
      <enumerator name='CODEC_FAILED' value='2'/>
    </enum-decl>
    <class-decl name='codec_client' size-in-bits='1664' is-struct='yes' visibility='default' id='84972e55'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='max_control_line' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='headers' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='phase' type-id='f6b07fe2' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='left' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='line' type-id='bf3d014c' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1536'>
        <var-decl name='failure' type-id='60bb5b30' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_line' size-in-bits='1344' is-struct='yes' visibility='default' id='bf3d014c'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='cs' type-id='95e97e5f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='verb' type-id='95e97e5f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='odd' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='argc' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='pos' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='offset' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='tok' type-id='2435b570' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_span' size-in-bits='128' is-struct='yes' visibility='default' id='e3c66b1e'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='at' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='end' type-id='b59d7dce' visibility='default'/>
      </data-member>
    </class-decl>
    <typedef-decl name='__uint32_t' type-id='f0981eec' id='62f1140c'/>
    <typedef-decl name='uint32_t' type-id='62f1140c' id='8f92235e'/>
    <type-decl name='unsigned int' size-in-bits='32' id='f0981eec'/>
    <pointer-type-def type-id='84972e55' size-in-bits='64' id='72e602d5'/>
    <function-decl name='codec_client_init' mangled-name='codec_client_init' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_client_init'>
      <parameter type-id='72e602d5'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_client_error_text' mangled-name='codec_client_error_text' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_client_error_text'>
      <parameter type-id='95e97e5f'/>
      <return type-id='80f4b756'/>
    </function-decl>
    <function-decl name='codec_client_payload_taken' mangled-name='codec_client_payload_taken' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_client_payload_taken'>
      <parameter type-id='72e602d5'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='48b5725f'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='client_encode.c' language='LANG_C11'>
    <enum-decl name='codec_client_kind' id='b78d3053'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_CLIENT_CONNECT' value='1'/>
      <enumerator name='CODEC_CLIENT_INFO' value='2'/>
      <enumerator name='CODEC_CLIENT_PUB' value='3'/>
      <enumerator name='CODEC_CLIENT_HPUB' value='4'/>
      <enumerator name='CODEC_CLIENT_HMSG' value='5'/>
      <enumerator name='CODEC_CLIENT_PAYLOAD' value='6'/>
      <enumerator name='CODEC_CLIENT_SUB' value='7'/>
      <enumerator name='CODEC_CLIENT_UNSUB' value='8'/>
      <enumerator name='CODEC_CLIENT_PING' value='9'/>
      <enumerator name='CODEC_CLIENT_PONG' value='10'/>
      <enumerator name='CODEC_CLIENT_OK' value='11'/>
      <enumerator name='CODEC_CLIENT_ERR' value='12'/>
    </enum-decl>
    <enum-decl name='codec_server_kind' id='ff428a07'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_SERVER_INFO' value='1'/>
      <enumerator name='CODEC_SERVER_MSG' value='2'/>
      <enumerator name='CODEC_SERVER_HMSG' value='3'/>
      <enumerator name='CODEC_SERVER_PAYLOAD' value='4'/>
      <enumerator name='CODEC_SERVER_PING' value='5'/>
      <enumerator name='CODEC_SERVER_PONG' value='6'/>
      <enumerator name='CODEC_SERVER_OK' value='7'/>
      <enumerator name='CODEC_SERVER_ERR' value='8'/>
    </enum-decl>
    <class-decl name='codec_client_event' size-in-bits='1152' is-struct='yes' visibility='default' id='d8d7bcaa'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='kind' type-id='b78d3053' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='need' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='error' type-id='60bb5b30' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='' type-id='ac5ab595' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_client_fault' size-in-bits='320' is-struct='yes' visibility='default' id='eeb76d02'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='arg' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='rest' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='state' type-id='95e97e5f' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_client_pub' size-in-bits='896' is-struct='yes' visibility='default' id='7a66ac5d'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='line' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='subject' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='reply' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='size_text' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='hdr_text' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='640'>
        <var-decl name='size' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='672'>
        <var-decl name='hdr_size' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='704'>
        <var-decl name='payload_complete' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='768'>
        <var-decl name='payload' type-id='a410b97b' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_client_sub' size-in-bits='512' is-struct='yes' visibility='default' id='fbb5ae4c'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='line' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='subject' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='queue' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='sid' type-id='a410b97b' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_client_unsub' size-in-bits='448' is-struct='yes' visibility='default' id='964db32d'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='line' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='sid' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='has_max' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='288'>
        <var-decl name='max' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='max_text' type-id='a410b97b' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_server_event' size-in-bits='1280' is-struct='yes' visibility='default' id='d590de56'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='kind' type-id='ff428a07' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='need' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='error' type-id='60bb5b30' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='' type-id='ac5ab596' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_server_msg' size-in-bits='1024' is-struct='yes' visibility='default' id='4a43b32f'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='line' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='subject' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='sid' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='reply' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='size_text' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='640'>
        <var-decl name='hdr_text' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='768'>
        <var-decl name='size' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='800'>
        <var-decl name='hdr_size' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='832'>
        <var-decl name='payload_complete' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='896'>
        <var-decl name='payload' type-id='a410b97b' visibility='default'/>
      </data-member>
    </class-decl>
    <union-decl name='__anonymous_union__1' size-in-bits='896' is-anonymous='yes' visibility='default' id='ac5ab595'>
      <data-member access='public'>
        <var-decl name='text' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='payload' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='pub' type-id='7a66ac5d' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='sub' type-id='fbb5ae4c' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='unsub' type-id='964db32d' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='fault' type-id='eeb76d02' visibility='default'/>
      </data-member>
    </union-decl>
    <union-decl name='__anonymous_union__' size-in-bits='1024' is-anonymous='yes' visibility='default' id='ac5ab596'>
      <data-member access='public'>
        <var-decl name='text' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='payload' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='msg' type-id='4a43b32f' visibility='default'/>
      </data-member>
    </union-decl>
    <qualified-type-def type-id='d8d7bcaa' const='yes' id='13bfc2eb'/>
    <pointer-type-def type-id='13bfc2eb' size-in-bits='64' id='d7df95d3'/>
    <qualified-type-def type-id='d590de56' const='yes' id='140bd5a7'/>
    <pointer-type-def type-id='140bd5a7' size-in-bits='64' id='1ba12cf7'/>
    <qualified-type-def type-id='4a43b32f' const='yes' id='cad4344a'/>
    <pointer-type-def type-id='cad4344a' size-in-bits='64' id='ac0e7320'/>
    <function-decl name='codec_client_check' mangled-name='codec_client_check' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_client_check'>
      <parameter type-id='d7df95d3'/>
      <return type-id='9ee778b1'/>
    </function-decl>
    <function-decl name='codec_client_encode' mangled-name='codec_client_encode' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_client_encode'>
      <parameter type-id='d7df95d3'/>
      <parameter type-id='ae3e8ca6'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='b59d7dce'/>
    </function-decl>
    <function-decl name='codec_server_check' mangled-name='codec_server_check' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_server_check'>
      <parameter type-id='1ba12cf7'/>
      <return type-id='9ee778b1'/>
    </function-decl>
    <function-decl name='codec_server_encode' mangled-name='codec_server_encode' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_server_encode'>
      <parameter type-id='1ba12cf7'/>
      <parameter type-id='ae3e8ca6'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='b59d7dce'/>
    </function-decl>
    <function-decl name='codec_server_msg_line' mangled-name='codec_server_msg_line' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_server_msg_line'>
      <parameter type-id='ac0e7320'/>
      <parameter type-id='ae3e8ca6'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='b59d7dce'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='connect.c' language='LANG_C11'>
    <array-type-def dimensions='1' type-id='a84c031d' size-in-bits='1280' id='96a7173e'>
      <subrange length='160' type-id='f0981eeb' id='d20f9a26'/>
    </array-type-def>
    <enum-decl name='codec_json_error_kind' id='82e10033'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_JSON_NO_ERROR' value='0'/>
      <enumerator name='CODEC_JSON_E_END' value='1'/>
      <enumerator name='CODEC_JSON_E_VALUE' value='2'/>
      <enumerator name='CODEC_JSON_E_KEY' value='3'/>
      <enumerator name='CODEC_JSON_E_COLON' value='4'/>
      <enumerator name='CODEC_JSON_E_OBJECT_NEXT' value='5'/>
      <enumerator name='CODEC_JSON_E_ARRAY_NEXT' value='6'/>
      <enumerator name='CODEC_JSON_E_STRING' value='7'/>
      <enumerator name='CODEC_JSON_E_ESCAPE' value='8'/>
      <enumerator name='CODEC_JSON_E_NUMBER' value='9'/>
      <enumerator name='CODEC_JSON_E_TRUE_LITERAL' value='10'/>
      <enumerator name='CODEC_JSON_E_FALSE_LITERAL' value='11'/>
      <enumerator name='CODEC_JSON_E_NULL_LITERAL' value='12'/>
      <enumerator name='CODEC_JSON_E_TRAILING' value='13'/>
      <enumerator name='CODEC_JSON_E_DEPTH' value='14'/>
      <enumerator name='CODEC_JSON_E_TYPE' value='15'/>
      <enumerator name='CODEC_JSON_E_UNKNOWN' value='16'/>
      <enumerator name='CODEC_JSON_E_CUSTOM' value='17'/>
      <enumerator name='CODEC_JSON_E_ROOM' value='18'/>
    </enum-decl>
    <enum-decl name='codec_json_event' id='86eb128a'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_JSON_OBJECT' value='0'/>
      <enumerator name='CODEC_JSON_OBJECT_END' value='1'/>
      <enumerator name='CODEC_JSON_ARRAY' value='2'/>
      <enumerator name='CODEC_JSON_ARRAY_END' value='3'/>
      <enumerator name='CODEC_JSON_KEY' value='4'/>
      <enumerator name='CODEC_JSON_STRING' value='5'/>
      <enumerator name='CODEC_JSON_NUMBER' value='6'/>
      <enumerator name='CODEC_JSON_TRUE' value='7'/>
      <enumerator name='CODEC_JSON_FALSE' value='8'/>
      <enumerator name='CODEC_JSON_NULL' value='9'/>
      <enumerator name='CODEC_JSON_END' value='10'/>
      <enumerator name='CODEC_JSON_BAD' value='11'/>
    </enum-decl>
    <class-decl name='codec_arena' size-in-bits='192' is-struct='yes' visibility='default' id='0114a441'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='ptr' type-id='ae3e8ca6' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='cap' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='used' type-id='b59d7dce' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_connect' size-in-bits='2368' is-struct='yes' visibility='default' id='b638e494'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='echo' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='8'>
        <var-decl name='verbose' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='16'>
        <var-decl name='pedantic' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='24'>
        <var-decl name='tls_required' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='nkey' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='jwt' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='sig' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='auth_token' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='576'>
        <var-decl name='user' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='704'>
        <var-decl name='pass' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='832'>
        <var-decl name='name' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='960'>
        <var-decl name='lang' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1088'>
        <var-decl name='version' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1216'>
        <var-decl name='protocol' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1280'>
        <var-decl name='account' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1408'>
        <var-decl name='new_account' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1416'>
        <var-decl name='headers' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1424'>
        <var-decl name='no_responders' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1472'>
        <var-decl name='may_import' type-id='91fe4549' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1728'>
        <var-decl name='has_import' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1792'>
        <var-decl name='may_export' type-id='91fe4549' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2048'>
        <var-decl name='has_export' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2112'>
        <var-decl name='remote_account' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2240'>
        <var-decl name='proxy_sig' type-id='a410b97b' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_json_error' size-in-bits='1856' is-struct='yes' visibility='default' id='29550079'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='kind' type-id='82e10033' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='stream' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='offset' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='length' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='got' type-id='86eb128a' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='table' type-id='2998fc9c' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='field' type-id='e0d1273c' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='want' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='element' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='base64_at' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='576'>
        <var-decl name='path' type-id='96a7173e' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_json_field' size-in-bits='576' is-struct='yes' visibility='default' id='bbca4cbf'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='name' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='name_len' type-id='149c6638' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='80'>
        <var-decl name='type' type-id='b96825af' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='88'>
        <var-decl name='flags' type-id='b96825af' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='96'>
        <var-decl name='offset' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='size' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='160'>
        <var-decl name='has' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='table' type-id='2998fc9c' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='go_type' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='read' type-id='fe0de57c' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='refusal' type-id='6fa29853' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='empty' type-id='0bec2760' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='write' type-id='4acae441' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_json_strings' size-in-bits='128' is-struct='yes' visibility='default' id='e2eaefa9'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='items' type-id='05fa46d2' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='count' type-id='b59d7dce' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_json_table' size-in-bits='256' is-struct='yes' visibility='default' id='e5f389a7'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='name' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='fields' type-id='e0d1273c' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='count' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='size' type-id='b59d7dce' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_json_writer' size-in-bits='128' is-struct='yes' visibility='default' id='c1885582'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='out' type-id='710f4d18' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='comma' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='72'>
        <var-decl name='keep_html' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='80'>
        <var-decl name='indent' type-id='b96825af' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='88'>
        <var-decl name='value' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='96'>
        <var-decl name='depth' type-id='f0981eec' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_leaf_connect' size-in-bits='2432' is-struct='yes' visibility='default' id='ac89b1bb'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='version' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='nkey' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='jwt' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='sig' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='user' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='640'>
        <var-decl name='pass' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='768'>
        <var-decl name='auth_token' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='896'>
        <var-decl name='server_id' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1024'>
        <var-decl name='domain' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1152'>
        <var-decl name='name' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1280'>
        <var-decl name='is_hub' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1344'>
        <var-decl name='cluster' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1472'>
        <var-decl name='headers' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1480'>
        <var-decl name='jetstream' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1536'>
        <var-decl name='deny_pub' type-id='e2eaefa9' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1664'>
        <var-decl name='isolate' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1728'>
        <var-decl name='compress_mode' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1856'>
        <var-decl name='gateway' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1984'>
        <var-decl name='remote_account' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2112'>
        <var-decl name='protocol' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2176'>
        <var-decl name='lang' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2304'>
        <var-decl name='proxy_sig' type-id='a410b97b' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_permission' size-in-bits='256' is-struct='yes' visibility='default' id='91fe4549'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='allow' type-id='e2eaefa9' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='deny' type-id='e2eaefa9' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_route_connect' size-in-bits='960' is-struct='yes' visibility='default' id='00ea8ef6'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='echo' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='8'>
        <var-decl name='verbose' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='16'>
        <var-decl name='pedantic' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='user' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='pass' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='tls_required' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='328'>
        <var-decl name='headers' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='name' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='cluster' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='640'>
        <var-decl name='cluster_dynamic' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='648'>
        <var-decl name='lnoc' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='656'>
        <var-decl name='lnocu' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='664'>
        <var-decl name='ln' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='704'>
        <var-decl name='gateway' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='832'>
        <var-decl name='lang' type-id='a410b97b' visibility='default'/>
      </data-member>
    </class-decl>
    <typedef-decl name='__uint16_t' type-id='f0981eed' id='253c2d2a'/>
    <typedef-decl name='uint16_t' type-id='253c2d2a' id='149c6638'/>
    <type-decl name='unsigned short int' size-in-bits='16' id='f0981eed'/>
    <pointer-type-def type-id='a4a14ef2' size-in-bits='64' id='fe0de57c'/>
    <pointer-type-def type-id='9b3b543e' size-in-bits='64' id='0bec2760'/>
    <pointer-type-def type-id='0114a441' size-in-bits='64' id='28a90a69'/>
    <pointer-type-def type-id='b638e494' size-in-bits='64' id='e4ad8572'/>
    <pointer-type-def type-id='29550079' size-in-bits='64' id='45d19a91'/>
    <pointer-type-def type-id='c1885582' size-in-bits='64' id='347bf4f0'/>
    <pointer-type-def type-id='ac89b1bb' size-in-bits='64' id='798394eb'/>
    <pointer-type-def type-id='00ea8ef6' size-in-bits='64' id='6b07daac'/>
    <pointer-type-def type-id='a410b97b' size-in-bits='64' id='05fa46d2'/>
    <qualified-type-def type-id='b638e494' const='yes' id='ea1259b7'/>
    <pointer-type-def type-id='ea1259b7' size-in-bits='64' id='17e31227'/>
    <qualified-type-def type-id='bbca4cbf' const='yes' id='019eb17e'/>
    <pointer-type-def type-id='019eb17e' size-in-bits='64' id='e0d1273c'/>
    <qualified-type-def type-id='e5f389a7' const='yes' id='0dca625e'/>
    <pointer-type-def type-id='0dca625e' size-in-bits='64' id='2998fc9c'/>
    <qualified-type-def type-id='ac89b1bb' const='yes' id='57a2a34e'/>
    <pointer-type-def type-id='57a2a34e' size-in-bits='64' id='5907366c'/>
    <qualified-type-def type-id='00ea8ef6' const='yes' id='720bb6f1'/>
    <pointer-type-def type-id='720bb6f1' size-in-bits='64' id='6370dac1'/>
    <pointer-type-def type-id='396875cd' size-in-bits='64' id='4acae441'/>
    <pointer-type-def type-id='240b510f' size-in-bits='64' id='6fa29853'/>
    <pointer-type-def type-id='48b5725f' size-in-bits='64' id='eaa32e2f'/>
    <function-decl name='codec_connect_defaults' mangled-name='codec_connect_defaults' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_connect_defaults'>
      <parameter type-id='e4ad8572'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_connect_read' mangled-name='codec_connect_read' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_connect_read'>
      <parameter type-id='e4ad8572'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='28a90a69'/>
      <parameter type-id='45d19a91'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_connect_write' mangled-name='codec_connect_write' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_connect_write'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='17e31227'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_connect_copy' mangled-name='codec_connect_copy' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_connect_copy'>
      <parameter type-id='e4ad8572'/>
      <parameter type-id='17e31227'/>
      <parameter type-id='28a90a69'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_route_connect_read' mangled-name='codec_route_connect_read' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_route_connect_read'>
      <parameter type-id='6b07daac'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='28a90a69'/>
      <parameter type-id='45d19a91'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_route_connect_write' mangled-name='codec_route_connect_write' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_route_connect_write'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='6370dac1'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_leaf_connect_read' mangled-name='codec_leaf_connect_read' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_leaf_connect_read'>
      <parameter type-id='798394eb'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='28a90a69'/>
      <parameter type-id='45d19a91'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_leaf_connect_write' mangled-name='codec_leaf_connect_write' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_leaf_connect_write'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='5907366c'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <var-decl name='codec_connect_table' type-id='0dca625e' mangled-name='codec_connect_table' visibility='default' elf-symbol-id='codec_connect_table'/>
    <var-decl name='codec_route_connect_table' type-id='0dca625e' mangled-name='codec_route_connect_table' visibility='default' elf-symbol-id='codec_route_connect_table'/>
    <var-decl name='codec_leaf_connect_table' type-id='0dca625e' mangled-name='codec_leaf_connect_table' visibility='default' elf-symbol-id='codec_leaf_connect_table'/>
    <function-type size-in-bits='64' id='a4a14ef2'>
      <parameter type-id='a410b97b'/>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='28a90a69'/>
      <return type-id='c894953d'/>
    </function-type>
    <function-type size-in-bits='64' id='9b3b543e'>
      <parameter type-id='eaa32e2f'/>
      <return type-id='c894953d'/>
    </function-type>
    <function-type size-in-bits='64' id='396875cd'>
      <parameter type-id='347bf4f0'/>
      <parameter type-id='eaa32e2f'/>
      <return type-id='48b5725f'/>
    </function-type>
    <function-type size-in-bits='64' id='240b510f'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='a410b97b'/>
      <return type-id='48b5725f'/>
    </function-type>
  </abi-instr>
  <abi-instr address-size='64' path='duration.c' language='LANG_C11'>
    <enum-decl name='codec_duration_error' id='5fe96772'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_DURATION_OK' value='0'/>
      <enumerator name='CODEC_DURATION_INVALID' value='1'/>
      <enumerator name='CODEC_DURATION_MISSING_UNIT' value='2'/>
      <enumerator name='CODEC_DURATION_UNKNOWN_UNIT' value='3'/>
    </enum-decl>
    <pointer-type-def type-id='a84c031d' size-in-bits='64' id='26a90f95'/>
    <function-decl name='codec_duration_read' mangled-name='codec_duration_read' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_duration_read'>
      <parameter type-id='1cac9236'/>
      <parameter type-id='cb785ebf'/>
      <parameter type-id='78c0d1a1'/>
      <return type-id='5fe96772'/>
    </function-decl>
    <function-decl name='codec_duration_error_text' mangled-name='codec_duration_error_text' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_duration_error_text'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='5fe96772'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='1cac9236'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_duration_text' mangled-name='codec_duration_text' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_duration_text'>
      <parameter type-id='9da381c4'/>
      <parameter type-id='26a90f95'/>
      <return type-id='b59d7dce'/>
    </function-decl>
    <function-decl name='codec_size_read' mangled-name='codec_size_read' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_size_read'>
      <parameter type-id='1cac9236'/>
      <parameter type-id='cb785ebf'/>
      <return type-id='c894953d'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='event_data.c' language='LANG_C11'>
    <enum-decl name='codec_fabric_kind' id='287945a9'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_FABRIC_CONNECT' value='1'/>
      <enumerator name='CODEC_FABRIC_INFO' value='2'/>
      <enumerator name='CODEC_FABRIC_PING' value='3'/>
      <enumerator name='CODEC_FABRIC_PONG' value='4'/>
      <enumerator name='CODEC_FABRIC_OK' value='5'/>
      <enumerator name='CODEC_FABRIC_ERR' value='6'/>
      <enumerator name='CODEC_FABRIC_SUB' value='7'/>
      <enumerator name='CODEC_FABRIC_UNSUB' value='8'/>
      <enumerator name='CODEC_FABRIC_ACCOUNT_ADD' value='9'/>
      <enumerator name='CODEC_FABRIC_ACCOUNT_DEL' value='10'/>
      <enumerator name='CODEC_FABRIC_MSG' value='11'/>
      <enumerator name='CODEC_FABRIC_PAYLOAD' value='12'/>
      <enumerator name='CODEC_FABRIC_IGNORED' value='13'/>
    </enum-decl>
    <enum-decl name='codec_fabric_verb' id='56df8512'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_VERB_NONE' value='0'/>
      <enumerator name='CODEC_VERB_CONNECT' value='1'/>
      <enumerator name='CODEC_VERB_INFO' value='2'/>
      <enumerator name='CODEC_VERB_PING' value='3'/>
      <enumerator name='CODEC_VERB_PONG' value='4'/>
      <enumerator name='CODEC_VERB_OK' value='5'/>
      <enumerator name='CODEC_VERB_ERR' value='6'/>
      <enumerator name='CODEC_VERB_RS_ADD' value='7'/>
      <enumerator name='CODEC_VERB_RS_DEL' value='8'/>
      <enumerator name='CODEC_VERB_LS_ADD' value='9'/>
      <enumerator name='CODEC_VERB_LS_DEL' value='10'/>
      <enumerator name='CODEC_VERB_SUB' value='11'/>
      <enumerator name='CODEC_VERB_UNSUB' value='12'/>
      <enumerator name='CODEC_VERB_A_ADD' value='13'/>
      <enumerator name='CODEC_VERB_A_DEL' value='14'/>
      <enumerator name='CODEC_VERB_RMSG' value='15'/>
      <enumerator name='CODEC_VERB_HMSG' value='16'/>
      <enumerator name='CODEC_VERB_LMSG' value='17'/>
    </enum-decl>
    <enum-decl name='codec_http_kind' id='426f5a1a'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_HTTP_REQUEST' value='1'/>
      <enumerator name='CODEC_HTTP_RESPONSE' value='2'/>
      <enumerator name='CODEC_HTTP_HEADER' value='3'/>
      <enumerator name='CODEC_HTTP_END' value='4'/>
      <enumerator name='CODEC_HTTP_DATA' value='5'/>
      <enumerator name='CODEC_HTTP_LAST' value='6'/>
      <enumerator name='CODEC_HTTP_TRAILER' value='7'/>
      <enumerator name='CODEC_HTTP_DONE' value='8'/>
    </enum-decl>
    <enum-decl name='codec_http_name' id='0221382b'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_HTTP_OTHER' value='0'/>
      <enumerator name='CODEC_HTTP_HOST' value='1'/>
      <enumerator name='CODEC_HTTP_CONNECTION' value='2'/>
      <enumerator name='CODEC_HTTP_UPGRADE' value='3'/>
      <enumerator name='CODEC_HTTP_CONTENT_LENGTH' value='4'/>
      <enumerator name='CODEC_HTTP_TRANSFER_ENCODING' value='5'/>
      <enumerator name='CODEC_HTTP_CONTENT_TYPE' value='6'/>
      <enumerator name='CODEC_HTTP_ORIGIN' value='7'/>
      <enumerator name='CODEC_HTTP_COOKIE' value='8'/>
      <enumerator name='CODEC_HTTP_USER_AGENT' value='9'/>
      <enumerator name='CODEC_HTTP_AUTHORIZATION' value='10'/>
      <enumerator name='CODEC_HTTP_X_FORWARDED_FOR' value='11'/>
      <enumerator name='CODEC_HTTP_WS_KEY' value='12'/>
      <enumerator name='CODEC_HTTP_WS_VERSION' value='13'/>
      <enumerator name='CODEC_HTTP_WS_EXTENSIONS' value='14'/>
      <enumerator name='CODEC_HTTP_WS_PROTOCOL' value='15'/>
      <enumerator name='CODEC_HTTP_WS_ACCEPT' value='16'/>
      <enumerator name='CODEC_HTTP_WS_ORIGIN' value='17'/>
      <enumerator name='CODEC_HTTP_NO_MASKING' value='18'/>
    </enum-decl>
    <enum-decl name='codec_mqtt_field' id='267a47b2'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_MQTT_NO_FIELD' value='0'/>
      <enumerator name='CODEC_MQTT_PROTOCOL_NAME' value='1'/>
      <enumerator name='CODEC_MQTT_PROTOCOL_LEVEL' value='2'/>
      <enumerator name='CODEC_MQTT_CONNECT_FLAGS' value='3'/>
      <enumerator name='CODEC_MQTT_KEEP_ALIVE' value='4'/>
      <enumerator name='CODEC_MQTT_CLIENT_ID' value='5'/>
      <enumerator name='CODEC_MQTT_WILL_TOPIC' value='6'/>
      <enumerator name='CODEC_MQTT_WILL_MESSAGE' value='7'/>
      <enumerator name='CODEC_MQTT_USER_NAME' value='8'/>
      <enumerator name='CODEC_MQTT_PASSWORD' value='9'/>
      <enumerator name='CODEC_MQTT_TOPIC' value='10'/>
      <enumerator name='CODEC_MQTT_PACKET_ID' value='11'/>
      <enumerator name='CODEC_MQTT_TOPIC_FILTER' value='12'/>
      <enumerator name='CODEC_MQTT_OPTIONS' value='13'/>
      <enumerator name='CODEC_MQTT_REASON' value='14'/>
      <enumerator name='CODEC_MQTT_ACK_FLAGS' value='15'/>
      <enumerator name='CODEC_MQTT_PROPERTIES' value='16'/>
    </enum-decl>
    <enum-decl name='codec_mqtt_type' id='caaca826'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_MQTT_CONNECT' value='1'/>
      <enumerator name='CODEC_MQTT_CONNACK' value='2'/>
      <enumerator name='CODEC_MQTT_PUBLISH' value='3'/>
      <enumerator name='CODEC_MQTT_PUBACK' value='4'/>
      <enumerator name='CODEC_MQTT_PUBREC' value='5'/>
      <enumerator name='CODEC_MQTT_PUBREL' value='6'/>
      <enumerator name='CODEC_MQTT_PUBCOMP' value='7'/>
      <enumerator name='CODEC_MQTT_SUBSCRIBE' value='8'/>
      <enumerator name='CODEC_MQTT_SUBACK' value='9'/>
      <enumerator name='CODEC_MQTT_UNSUBSCRIBE' value='10'/>
      <enumerator name='CODEC_MQTT_UNSUBACK' value='11'/>
      <enumerator name='CODEC_MQTT_PINGREQ' value='12'/>
      <enumerator name='CODEC_MQTT_PINGRESP' value='13'/>
      <enumerator name='CODEC_MQTT_DISCONNECT' value='14'/>
      <enumerator name='CODEC_MQTT_AUTH' value='15'/>
      <enumerator name='CODEC_MQTT_PAYLOAD' value='16'/>
    </enum-decl>
    <enum-decl name='codec_proxy_family' id='0a1bb05e'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_PROXY_UNSPEC' value='0'/>
      <enumerator name='CODEC_PROXY_IPV4' value='1'/>
      <enumerator name='CODEC_PROXY_IPV6' value='2'/>
    </enum-decl>
    <enum-decl name='codec_proxy_version' id='cf3ea1b6'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_PROXY_NONE' value='0'/>
      <enumerator name='CODEC_PROXY_V1' value='1'/>
      <enumerator name='CODEC_PROXY_V2' value='2'/>
    </enum-decl>
    <enum-decl name='codec_raft_kind' id='15d8178b'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_RAFT_NONE' value='0'/>
      <enumerator name='CODEC_RAFT_VOTE_REQUEST' value='1'/>
      <enumerator name='CODEC_RAFT_VOTE_RESPONSE' value='2'/>
      <enumerator name='CODEC_RAFT_APPEND' value='3'/>
      <enumerator name='CODEC_RAFT_APPEND_RESPONSE' value='4'/>
      <enumerator name='CODEC_RAFT_PROPOSAL' value='5'/>
      <enumerator name='CODEC_RAFT_REMOVE_PEER' value='6'/>
      <enumerator name='CODEC_RAFT_PEER_STATE' value='7'/>
      <enumerator name='CODEC_RAFT_ENTRY' value='8'/>
      <enumerator name='CODEC_RAFT_APPEND_END' value='9'/>
    </enum-decl>
    <enum-decl name='codec_value_type' id='16a97231'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_VALUE_NULL' value='0'/>
      <enumerator name='CODEC_VALUE_BOOL' value='1'/>
      <enumerator name='CODEC_VALUE_INT' value='2'/>
      <enumerator name='CODEC_VALUE_UINT' value='3'/>
      <enumerator name='CODEC_VALUE_TEXT' value='4'/>
      <enumerator name='CODEC_VALUE_BYTES' value='5'/>
      <enumerator name='CODEC_VALUE_JSON' value='6'/>
      <enumerator name='CODEC_VALUE_ARRAY' value='7'/>
      <enumerator name='CODEC_VALUE_OBJECT' value='8'/>
    </enum-decl>
    <enum-decl name='codec_ws_kind' id='1814b344'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_WS_FRAME' value='1'/>
      <enumerator name='CODEC_WS_PAYLOAD' value='2'/>
      <enumerator name='CODEC_WS_PING' value='3'/>
      <enumerator name='CODEC_WS_PONG' value='4'/>
      <enumerator name='CODEC_WS_CLOSE' value='5'/>
    </enum-decl>
    <class-decl name='codec_event' size-in-bits='1984' is-struct='yes' visibility='default' id='97846492'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='protocol' type-id='976258e3' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='direction' type-id='7601e7b0' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='offset' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='need' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='error' type-id='60bb5b30' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='' type-id='ac5ab597' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_fabric_event' size-in-bits='1664' is-struct='yes' visibility='default' id='6a3dedf0'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='kind' type-id='287945a9' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='verb' type-id='56df8512' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='offset' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='need' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='error' type-id='60bb5b30' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='' type-id='ac5ab598' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_fabric_fault' size-in-bits='256' is-struct='yes' visibility='default' id='28d9dcdc'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='arg' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='rest' type-id='a410b97b' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_fabric_interest' size-in-bits='832' is-struct='yes' visibility='default' id='c375e282'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='line' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='origin' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='account' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='subject' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='queue' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='640'>
        <var-decl name='weight_text' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='768'>
        <var-decl name='weight' type-id='8f92235e' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_fabric_msg' size-in-bits='1344' is-struct='yes' visibility='default' id='0faec7f9'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='line' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='origin' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='account' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='subject' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='reply' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='640'>
        <var-decl name='queues' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='768'>
        <var-decl name='queue_count' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='832'>
        <var-decl name='size_text' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='960'>
        <var-decl name='hdr_text' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1088'>
        <var-decl name='size' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1120'>
        <var-decl name='hdr_size' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1152'>
        <var-decl name='payload_complete' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1216'>
        <var-decl name='payload' type-id='a410b97b' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_http_end' size-in-bits='128' is-struct='yes' visibility='default' id='1ece0430'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='has_length' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='8'>
        <var-decl name='chunked' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='16'>
        <var-decl name='until_close' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='24'>
        <var-decl name='upgrade' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='keep_alive' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='length' type-id='9c313c2d' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_http_event' size-in-bits='768' is-struct='yes' visibility='default' id='cdfbef31'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='kind' type-id='426f5a1a' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='offset' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='need' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='error' type-id='60bb5b30' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='' type-id='ac5ab599' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_http_header' size-in-bits='320' is-struct='yes' visibility='default' id='388acad2'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='id' type-id='0221382b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='name' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='value' type-id='a410b97b' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_http_start' size-in-bits='448' is-struct='yes' visibility='default' id='07202e31'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='method' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='target' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='reason' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='status' type-id='149c6638' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='400'>
        <var-decl name='minor' type-id='b96825af' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_member' size-in-bits='320' is-struct='yes' visibility='default' id='6d435c30'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='key' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='value' type-id='58b2a1e7' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_mqtt_ack' size-in-bits='192' is-struct='yes' visibility='default' id='20eef2a2'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='packet_id' type-id='149c6638' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='16'>
        <var-decl name='reason' type-id='b96825af' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='properties' type-id='a410b97b' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_mqtt_codes' size-in-bits='320' is-struct='yes' visibility='default' id='0aaf4625'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='packet_id' type-id='149c6638' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='properties' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='codes' type-id='a410b97b' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_mqtt_connack' size-in-bits='192' is-struct='yes' visibility='default' id='f95a64b0'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='session_present' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='8'>
        <var-decl name='reason' type-id='b96825af' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='properties' type-id='a410b97b' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_mqtt_connect' size-in-bits='1024' is-struct='yes' visibility='default' id='3382b999'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='level' type-id='b96825af' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='8'>
        <var-decl name='flags' type-id='b96825af' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='16'>
        <var-decl name='clean_start' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='24'>
        <var-decl name='has_will' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='has_user' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='40'>
        <var-decl name='has_password' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='48'>
        <var-decl name='will_retain' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='56'>
        <var-decl name='will_qos' type-id='b96825af' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='keep_alive' type-id='149c6638' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='client_id' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='properties' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='will_topic' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='will_payload' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='640'>
        <var-decl name='will_properties' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='768'>
        <var-decl name='user_name' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='896'>
        <var-decl name='password' type-id='a410b97b' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_mqtt_event' size-in-bits='1408' is-struct='yes' visibility='default' id='654fbc3f'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='type' type-id='caaca826' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='version' type-id='b96825af' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='offset' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='length' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='need' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='error' type-id='60bb5b30' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='' type-id='ac5ab59a' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_mqtt_fault' size-in-bits='256' is-struct='yes' visibility='default' id='d09b091f'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='type' type-id='caaca826' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='field' type-id='267a47b2' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='value' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='text' type-id='a410b97b' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_mqtt_filters' size-in-bits='384' is-struct='yes' visibility='default' id='6333b7ec'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='packet_id' type-id='149c6638' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='properties' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='filters' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='count' type-id='8f92235e' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_mqtt_publish' size-in-bits='512' is-struct='yes' visibility='default' id='c45b3aa8'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='dup' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='8'>
        <var-decl name='retain' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='16'>
        <var-decl name='qos' type-id='b96825af' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='packet_id' type-id='149c6638' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='topic' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='properties' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='size' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='352'>
        <var-decl name='payload_complete' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='payload' type-id='a410b97b' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_mqtt_reason' size-in-bits='192' is-struct='yes' visibility='default' id='09828c39'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='reason' type-id='b96825af' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='properties' type-id='a410b97b' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_proxy_event' size-in-bits='768' is-struct='yes' visibility='default' id='d05c72c5'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='version' type-id='cf3ea1b6' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='local' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='family' type-id='0a1bb05e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='96'>
        <var-decl name='source' type-id='fa9986a5' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='224'>
        <var-decl name='dest' type-id='fa9986a5' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='352'>
        <var-decl name='source_port' type-id='149c6638' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='368'>
        <var-decl name='dest_port' type-id='149c6638' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='extra' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='offset' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='576'>
        <var-decl name='need' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='640'>
        <var-decl name='error' type-id='60bb5b30' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_raft_append_end' size-in-bits='256' is-struct='yes' visibility='default' id='6eef3d5c'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='has_lterm' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='lterm' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='extra' type-id='a410b97b' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_raft_append_head' size-in-bits='384' is-struct='yes' visibility='default' id='ca64adf5'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='leader' type-id='13339fda' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='term' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='commit' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='pterm' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='pindex' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='count' type-id='149c6638' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_raft_append_response' size-in-bits='256' is-struct='yes' visibility='default' id='63fb8c9c'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='term' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='index' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='peer' type-id='13339fda' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='success' type-id='b96825af' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_raft_entry' size-in-bits='192' is-struct='yes' visibility='default' id='54fcdb36'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='type' type-id='b96825af' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='data' type-id='a410b97b' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_raft_event' size-in-bits='704' is-struct='yes' visibility='default' id='3d7b2a7a'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='kind' type-id='15d8178b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='offset' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='need' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='error' type-id='60bb5b30' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='' type-id='ac5ab59b' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_raft_peer_state' size-in-bits='384' is-struct='yes' visibility='default' id='8b7de344'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='cluster_size' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='peer_count' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='peers' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='has_extension' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='208'>
        <var-decl name='extension' type-id='149c6638' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='extra' type-id='a410b97b' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_raft_vote_request' size-in-bits='256' is-struct='yes' visibility='default' id='6c53ca48'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='term' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='last_term' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='last_index' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='candidate' type-id='13339fda' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_raft_vote_response' size-in-bits='192' is-struct='yes' visibility='default' id='406aefe4'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='term' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='peer' type-id='13339fda' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='flags' type-id='b96825af' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_value' size-in-bits='192' is-struct='yes' visibility='default' id='58b2a1e7'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='type' type-id='16a97231' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='' type-id='ac5ab59c' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_value_array' size-in-bits='128' is-struct='yes' visibility='default' id='7a1ff265'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='items' type-id='9611d4ef' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='count' type-id='b59d7dce' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_value_object' size-in-bits='128' is-struct='yes' visibility='default' id='f4671c3f'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='items' type-id='5b958a46' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='count' type-id='b59d7dce' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_ws_event' size-in-bits='768' is-struct='yes' visibility='default' id='9e5d19b7'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='kind' type-id='1814b344' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='offset' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='opcode' type-id='b96825af' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='136'>
        <var-decl name='fin' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='144'>
        <var-decl name='compressed' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='152'>
        <var-decl name='rsv23' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='160'>
        <var-decl name='masked' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='168'>
        <var-decl name='mask' type-id='d351502e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='length' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='payload' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='payload_at' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='code' type-id='149c6638' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='576'>
        <var-decl name='need' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='640'>
        <var-decl name='error' type-id='60bb5b30' visibility='default'/>
      </data-member>
    </class-decl>
    <array-type-def dimensions='1' type-id='b96825af' size-in-bits='128' id='fa9986a5'>
      <subrange length='16' type-id='f0981eeb' id='848d0938'/>
    </array-type-def>
    <array-type-def dimensions='1' type-id='b96825af' size-in-bits='32' id='d351502e'>
      <subrange length='4' type-id='f0981eeb' id='16fe7105'/>
    </array-type-def>
    <array-type-def dimensions='1' type-id='b96825af' size-in-bits='64' id='13339fda'>
      <subrange length='8' type-id='f0981eeb' id='56e0c0b1'/>
    </array-type-def>
    <union-decl name='__anonymous_union__' size-in-bits='128' is-anonymous='yes' visibility='default' id='ac5ab59c'>
      <data-member access='public'>
        <var-decl name='boolean' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='integer' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='number' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='text' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='array' type-id='7a1ff265' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='object' type-id='f4671c3f' visibility='default'/>
      </data-member>
    </union-decl>
    <union-decl name='__anonymous_union__1' size-in-bits='1664' is-anonymous='yes' visibility='default' id='ac5ab597'>
      <data-member access='public'>
        <var-decl name='client' type-id='d8d7bcaa' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='server' type-id='d590de56' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='fabric' type-id='6a3dedf0' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='mqtt' type-id='654fbc3f' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='http' type-id='cdfbef31' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='ws' type-id='9e5d19b7' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='proxy' type-id='d05c72c5' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='raft' type-id='3d7b2a7a' visibility='default'/>
      </data-member>
    </union-decl>
    <union-decl name='__anonymous_union__6' size-in-bits='448' is-anonymous='yes' visibility='default' id='ac5ab599'>
      <data-member access='public'>
        <var-decl name='start' type-id='07202e31' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='header' type-id='388acad2' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='end' type-id='1ece0430' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='data' type-id='a410b97b' visibility='default'/>
      </data-member>
    </union-decl>
    <union-decl name='__anonymous_union__5' size-in-bits='1024' is-anonymous='yes' visibility='default' id='ac5ab59a'>
      <data-member access='public'>
        <var-decl name='connect' type-id='3382b999' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='connack' type-id='f95a64b0' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='publish' type-id='c45b3aa8' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='ack' type-id='20eef2a2' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='filters' type-id='6333b7ec' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='codes' type-id='0aaf4625' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='reason' type-id='09828c39' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='payload' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='fault' type-id='d09b091f' visibility='default'/>
      </data-member>
    </union-decl>
    <union-decl name='__anonymous_union__7' size-in-bits='384' is-anonymous='yes' visibility='default' id='ac5ab59b'>
      <data-member access='public'>
        <var-decl name='vote_request' type-id='6c53ca48' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='vote_response' type-id='406aefe4' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='append' type-id='ca64adf5' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='entry' type-id='54fcdb36' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='end' type-id='6eef3d5c' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='append_response' type-id='63fb8c9c' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='peer_state' type-id='8b7de344' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='proposal' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='removed' type-id='13339fda' visibility='default'/>
      </data-member>
    </union-decl>
    <union-decl name='__anonymous_union__4' size-in-bits='1344' is-anonymous='yes' visibility='default' id='ac5ab598'>
      <data-member access='public'>
        <var-decl name='text' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='payload' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='interest' type-id='c375e282' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='msg' type-id='0faec7f9' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='fault' type-id='28d9dcdc' visibility='default'/>
      </data-member>
    </union-decl>
    <pointer-type-def type-id='97846492' size-in-bits='64' id='bd698ea0'/>
    <pointer-type-def type-id='6d435c30' size-in-bits='64' id='5b958a46'/>
    <pointer-type-def type-id='58b2a1e7' size-in-bits='64' id='9611d4ef'/>
    <pointer-type-def type-id='80f4b756' size-in-bits='64' id='7d3cd834'/>
    <qualified-type-def type-id='97846492' const='yes' id='269c98d1'/>
    <pointer-type-def type-id='269c98d1' size-in-bits='64' id='c384d321'/>
    <qualified-type-def type-id='58b2a1e7' const='yes' id='08f3eb60'/>
    <pointer-type-def type-id='08f3eb60' size-in-bits='64' id='61fb657e'/>
    <function-decl name='codec_event_to_value' mangled-name='codec_event_to_value' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_event_to_value'>
      <parameter type-id='c384d321'/>
      <parameter type-id='28a90a69'/>
      <parameter type-id='9611d4ef'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_event_from_value' mangled-name='codec_event_from_value' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_event_from_value'>
      <parameter type-id='61fb657e'/>
      <parameter type-id='976258e3'/>
      <parameter type-id='7601e7b0'/>
      <parameter type-id='28a90a69'/>
      <parameter type-id='bd698ea0'/>
      <parameter type-id='7d3cd834'/>
      <return type-id='c894953d'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='event_shape.c' language='LANG_C11'>
    <function-decl name='codec_event_name' mangled-name='codec_event_name' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_event_name'>
      <parameter type-id='c384d321'/>
      <return type-id='80f4b756'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='exports.c' language='LANG_C11'>
    <enum-decl name='codec_fabric_dialect' id='d43c7723'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_ROUTE' value='1'/>
      <enumerator name='CODEC_GATEWAY' value='2'/>
      <enumerator name='CODEC_LEAF' value='3'/>
    </enum-decl>
    <enum-decl name='codec_mqtt_side' id='68c3def5'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_MQTT_FROM_ANY' value='0'/>
      <enumerator name='CODEC_MQTT_FROM_CLIENT' value='1'/>
      <enumerator name='CODEC_MQTT_FROM_SERVER' value='2'/>
    </enum-decl>
    <class-decl name='codec_fabric' size-in-bits='1728' is-struct='yes' visibility='default' id='1b0e61c7'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='max_control_line' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='accountless' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='40'>
        <var-decl name='plain_leaf_unsub' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='dialect' type-id='d43c7723' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='96'>
        <var-decl name='phase' type-id='f6b07fe2' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='left' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='begin' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='line' type-id='bf3d014c' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1600'>
        <var-decl name='failure' type-id='60bb5b30' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_mqtt' size-in-bits='384' is-struct='yes' visibility='default' id='1ddc5ef8'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='max_packet' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='version' type-id='b96825af' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='40'>
        <var-decl name='accept_v5' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='48'>
        <var-decl name='accept_legacy' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='side' type-id='68c3def5' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='96'>
        <var-decl name='connected' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='104'>
        <var-decl name='v31' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='left' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='offset' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='failure' type-id='60bb5b30' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_raft_append' size-in-bits='768' is-struct='yes' visibility='default' id='69c25d0a'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='head' type-id='ca64adf5' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='end' type-id='6eef3d5c' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='640'>
        <var-decl name='entries' type-id='a410b97b' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_server' size-in-bits='1600' is-struct='yes' visibility='default' id='23da8521'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='max_line' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='phase' type-id='f6b07fe2' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='left' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='line' type-id='bf3d014c' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1472'>
        <var-decl name='failure' type-id='60bb5b30' visibility='default'/>
      </data-member>
    </class-decl>
    <pointer-type-def type-id='1b0e61c7' size-in-bits='64' id='1fc5babf'/>
    <qualified-type-def type-id='0114a441' const='yes' id='33a3a24a'/>
    <pointer-type-def type-id='33a3a24a' size-in-bits='64' id='aa989d20'/>
    <qualified-type-def type-id='84972e55' const='yes' id='29437ff4'/>
    <pointer-type-def type-id='29437ff4' size-in-bits='64' id='d3424a7a'/>
    <qualified-type-def type-id='1b0e61c7' const='yes' id='4b861d12'/>
    <pointer-type-def type-id='4b861d12' size-in-bits='64' id='1c1fff28'/>
    <qualified-type-def type-id='0faec7f9' const='yes' id='4b583f80'/>
    <pointer-type-def type-id='4b583f80' size-in-bits='64' id='45ec389e'/>
    <qualified-type-def type-id='1ddc5ef8' const='yes' id='26f31e61'/>
    <pointer-type-def type-id='26f31e61' size-in-bits='64' id='9bb8b011'/>
    <qualified-type-def type-id='0ff1986a' const='yes' id='e9ada515'/>
    <pointer-type-def type-id='e9ada515' size-in-bits='64' id='1b5b222d'/>
    <qualified-type-def type-id='69c25d0a' const='yes' id='1c109a2d'/>
    <pointer-type-def type-id='1c109a2d' size-in-bits='64' id='35227905'/>
    <qualified-type-def type-id='23da8521' const='yes' id='40822680'/>
    <pointer-type-def type-id='40822680' size-in-bits='64' id='36e2dd9e'/>
    <function-decl name='codec_version' mangled-name='codec_version' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_version'>
      <return type-id='80f4b756'/>
    </function-decl>
    <function-decl name='codec_version_number' mangled-name='codec_version_number' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_version_number'>
      <return type-id='f0981eec'/>
    </function-decl>
    <function-decl name='codec_client_payload_left' mangled-name='codec_client_payload_left' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_client_payload_left'>
      <parameter type-id='d3424a7a'/>
      <return type-id='b59d7dce'/>
    </function-decl>
    <function-decl name='codec_client_messages_taken' mangled-name='codec_client_messages_taken' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_client_messages_taken'>
      <parameter type-id='72e602d5'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_client_at_verb' mangled-name='codec_client_at_verb' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_client_at_verb'>
      <parameter type-id='d3424a7a'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_server_payload_left' mangled-name='codec_server_payload_left' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_server_payload_left'>
      <parameter type-id='36e2dd9e'/>
      <return type-id='b59d7dce'/>
    </function-decl>
    <function-decl name='codec_fabric_payload_left' mangled-name='codec_fabric_payload_left' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_fabric_payload_left'>
      <parameter type-id='1c1fff28'/>
      <return type-id='b59d7dce'/>
    </function-decl>
    <function-decl name='codec_fabric_messages_taken' mangled-name='codec_fabric_messages_taken' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_fabric_messages_taken'>
      <parameter type-id='1fc5babf'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_fabric_at_verb' mangled-name='codec_fabric_at_verb' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_fabric_at_verb'>
      <parameter type-id='1c1fff28'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_fabric_msg_room' mangled-name='codec_fabric_msg_room' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_fabric_msg_room'>
      <parameter type-id='45ec389e'/>
      <return type-id='b59d7dce'/>
    </function-decl>
    <function-decl name='codec_arena_on' mangled-name='codec_arena_on' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_arena_on'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='0114a441'/>
    </function-decl>
    <function-decl name='codec_arena_ok' mangled-name='codec_arena_ok' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_arena_ok'>
      <parameter type-id='aa989d20'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_out_on' mangled-name='codec_out_on' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_out_on'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='0ff1986a'/>
    </function-decl>
    <function-decl name='codec_out_room' mangled-name='codec_out_room' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_out_room'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='ae3e8ca6'/>
    </function-decl>
    <function-decl name='codec_out_put' mangled-name='codec_out_put' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_out_put'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='a410b97b'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_out_byte' mangled-name='codec_out_byte' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_out_byte'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='a84c031d'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_out_ok' mangled-name='codec_out_ok' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_out_ok'>
      <parameter type-id='1b5b222d'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_out_slice' mangled-name='codec_out_slice' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_out_slice'>
      <parameter type-id='1b5b222d'/>
      <return type-id='a410b97b'/>
    </function-decl>
    <function-decl name='codec_mqtt_payload_left' mangled-name='codec_mqtt_payload_left' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_mqtt_payload_left'>
      <parameter type-id='9bb8b011'/>
      <return type-id='b59d7dce'/>
    </function-decl>
    <function-decl name='codec_raft_append_leader_term' mangled-name='codec_raft_append_leader_term' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_raft_append_leader_term'>
      <parameter type-id='35227905'/>
      <return type-id='9c313c2d'/>
    </function-decl>
    <function-decl name='codec_slice_make' mangled-name='codec_slice_make' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_slice_make'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='a410b97b'/>
    </function-decl>
    <function-decl name='codec_slice_str' mangled-name='codec_slice_str' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_slice_str'>
      <parameter type-id='80f4b756'/>
      <return type-id='a410b97b'/>
    </function-decl>
    <function-decl name='codec_slice_ptr' mangled-name='codec_slice_ptr' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_slice_ptr'>
      <parameter type-id='a410b97b'/>
      <return type-id='9f7200cf'/>
    </function-decl>
    <function-decl name='codec_slice_eq' mangled-name='codec_slice_eq' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_slice_eq'>
      <parameter type-id='a410b97b'/>
      <parameter type-id='a410b97b'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_slice_eq_str' mangled-name='codec_slice_eq_str' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_slice_eq_str'>
      <parameter type-id='a410b97b'/>
      <parameter type-id='80f4b756'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_slice_starts' mangled-name='codec_slice_starts' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_slice_starts'>
      <parameter type-id='a410b97b'/>
      <parameter type-id='a410b97b'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_slice_from' mangled-name='codec_slice_from' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_slice_from'>
      <parameter type-id='a410b97b'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='a410b97b'/>
    </function-decl>
    <function-decl name='codec_slice_first' mangled-name='codec_slice_first' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_slice_first'>
      <parameter type-id='a410b97b'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='a410b97b'/>
    </function-decl>
    <function-decl name='codec_slice_cmp' mangled-name='codec_slice_cmp' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_slice_cmp'>
      <parameter type-id='a410b97b'/>
      <parameter type-id='a410b97b'/>
      <return type-id='95e97e5f'/>
    </function-decl>
    <function-decl name='codec_subject_is_subscription' mangled-name='codec_subject_is_subscription' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_subject_is_subscription'>
      <parameter type-id='a410b97b'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_subject_is_literal' mangled-name='codec_subject_is_literal' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_subject_is_literal'>
      <parameter type-id='a410b97b'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_subject_is_valid' mangled-name='codec_subject_is_valid' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_subject_is_valid'>
      <parameter type-id='a410b97b'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_subject_is_destination' mangled-name='codec_subject_is_destination' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_subject_is_destination'>
      <parameter type-id='a410b97b'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_subject_has_wildcard' mangled-name='codec_subject_has_wildcard' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_subject_has_wildcard'>
      <parameter type-id='a410b97b'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_value_zero' mangled-name='codec_value_zero' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_value_zero'>
      <parameter type-id='16a97231'/>
      <return type-id='58b2a1e7'/>
    </function-decl>
    <function-decl name='codec_value_text' mangled-name='codec_value_text' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_value_text'>
      <parameter type-id='a410b97b'/>
      <return type-id='58b2a1e7'/>
    </function-decl>
    <function-decl name='codec_value_number' mangled-name='codec_value_number' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_value_number'>
      <parameter type-id='9c313c2d'/>
      <return type-id='58b2a1e7'/>
    </function-decl>
    <function-decl name='codec_value_bool' mangled-name='codec_value_bool' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_value_bool'>
      <parameter type-id='c894953d'/>
      <return type-id='58b2a1e7'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='fabric.c' language='LANG_C11'>
    <pointer-type-def type-id='6a3dedf0' size-in-bits='64' id='32704e76'/>
    <function-decl name='codec_route_init' mangled-name='codec_route_init' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_route_init'>
      <parameter type-id='1fc5babf'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_gateway_init' mangled-name='codec_gateway_init' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_gateway_init'>
      <parameter type-id='1fc5babf'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_leaf_init' mangled-name='codec_leaf_init' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_leaf_init'>
      <parameter type-id='1fc5babf'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_fabric_payload_taken' mangled-name='codec_fabric_payload_taken' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_fabric_payload_taken'>
      <parameter type-id='1fc5babf'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_fabric_next' mangled-name='codec_fabric_next' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_fabric_next'>
      <parameter type-id='1fc5babf'/>
      <parameter type-id='78c0d1a1'/>
      <parameter type-id='32704e76'/>
      <return type-id='eca08624'/>
    </function-decl>
    <function-decl name='codec_fabric_queue_next' mangled-name='codec_fabric_queue_next' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_fabric_queue_next'>
      <parameter type-id='78c0d1a1'/>
      <parameter type-id='78c0d1a1'/>
      <return type-id='c894953d'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='fabric_encode.c' language='LANG_C11'>
    <qualified-type-def type-id='6a3dedf0' const='yes' id='fada3f35'/>
    <pointer-type-def type-id='fada3f35' size-in-bits='64' id='04915dcd'/>
    <function-decl name='codec_fabric_verb_name' mangled-name='codec_fabric_verb_name' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_fabric_verb_name'>
      <parameter type-id='56df8512'/>
      <return type-id='80f4b756'/>
    </function-decl>
    <function-decl name='codec_fabric_check' mangled-name='codec_fabric_check' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_fabric_check'>
      <parameter type-id='d43c7723'/>
      <parameter type-id='04915dcd'/>
      <return type-id='9ee778b1'/>
    </function-decl>
    <function-decl name='codec_fabric_encode' mangled-name='codec_fabric_encode' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_fabric_encode'>
      <parameter type-id='d43c7723'/>
      <parameter type-id='04915dcd'/>
      <parameter type-id='ae3e8ca6'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='b59d7dce'/>
    </function-decl>
    <function-decl name='codec_fabric_error_text' mangled-name='codec_fabric_error_text' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_fabric_error_text'>
      <parameter type-id='95e97e5f'/>
      <return type-id='80f4b756'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='headers.c' language='LANG_C11'>
    <enum-decl name='codec_headers_kind' id='923ad49a'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_HEADERS_STATUS' value='1'/>
      <enumerator name='CODEC_HEADERS_FIELD' value='2'/>
      <enumerator name='CODEC_HEADERS_END' value='3'/>
    </enum-decl>
    <class-decl name='codec_headers' size-in-bits='512' is-struct='yes' visibility='default' id='d5fc17dc'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='cs' type-id='95e97e5f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='part' type-id='95e97e5f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='inside' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='72'>
        <var-decl name='failed' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='pos' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='mark' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='value_at' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='offset' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='failure' type-id='60bb5b30' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_headers_event' size-in-bits='576' is-struct='yes' visibility='default' id='391719b3'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='kind' type-id='923ad49a' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='need' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='error' type-id='60bb5b30' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='code' type-id='f0981eec' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='name' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='value' type-id='a410b97b' visibility='default'/>
      </data-member>
    </class-decl>
    <pointer-type-def type-id='d5fc17dc' size-in-bits='64' id='a4476fba'/>
    <pointer-type-def type-id='391719b3' size-in-bits='64' id='c8a8df13'/>
    <function-decl name='codec_headers_error_text' mangled-name='codec_headers_error_text' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_headers_error_text'>
      <parameter type-id='95e97e5f'/>
      <return type-id='80f4b756'/>
    </function-decl>
    <function-decl name='codec_headers_next' mangled-name='codec_headers_next' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_headers_next'>
      <parameter type-id='a4476fba'/>
      <parameter type-id='78c0d1a1'/>
      <parameter type-id='c8a8df13'/>
      <return type-id='eca08624'/>
    </function-decl>
    <function-decl name='codec_headers_get' mangled-name='codec_headers_get' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_headers_get'>
      <parameter type-id='1cac9236'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='78c0d1a1'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_headers_get_unchecked' mangled-name='codec_headers_get_unchecked' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_headers_get_unchecked'>
      <parameter type-id='1cac9236'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='78c0d1a1'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_headers_name_is_valid' mangled-name='codec_headers_name_is_valid' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_headers_name_is_valid'>
      <parameter type-id='1cac9236'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_headers_value_is_valid' mangled-name='codec_headers_value_is_valid' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_headers_value_is_valid'>
      <parameter type-id='1cac9236'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_headers_block_is_valid' mangled-name='codec_headers_block_is_valid' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_headers_block_is_valid'>
      <parameter type-id='1cac9236'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_headers_begin' mangled-name='codec_headers_begin' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_headers_begin'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='f0981eec'/>
      <parameter type-id='1cac9236'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_headers_field_unchecked' mangled-name='codec_headers_field_unchecked' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_headers_field_unchecked'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='1cac9236'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_headers_field' mangled-name='codec_headers_field' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_headers_field'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='1cac9236'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_headers_end' mangled-name='codec_headers_end' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_headers_end'>
      <parameter type-id='710f4d18'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_headers_remove' mangled-name='codec_headers_remove' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_headers_remove'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='1cac9236'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_headers_strip' mangled-name='codec_headers_strip' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_headers_strip'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='1cac9236'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_headers_set' mangled-name='codec_headers_set' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_headers_set'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='1cac9236'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_headers_set_unchecked' mangled-name='codec_headers_set_unchecked' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_headers_set_unchecked'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='1cac9236'/>
      <return type-id='48b5725f'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='http.c' language='LANG_C11'>
    <enum-decl name='codec_http_side' id='aa56dec3'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_HTTP_REQUESTS' value='0'/>
      <enumerator name='CODEC_HTTP_RESPONSES' value='1'/>
    </enum-decl>
    <class-decl name='codec_http' size-in-bits='832' is-struct='yes' visibility='default' id='96aee64e'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='max_head' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='side' type-id='aa56dec3' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='phase' type-id='95e97e5f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='96'>
        <var-decl name='cs' type-id='95e97e5f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='pos' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='head' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='224'>
        <var-decl name='mark' type-id='6f7eb9e8' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='number' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='352'>
        <var-decl name='name' type-id='0221382b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='minor' type-id='b96825af' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='400'>
        <var-decl name='status' type-id='149c6638' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='416'>
        <var-decl name='has_length' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='424'>
        <var-decl name='chunked' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='432'>
        <var-decl name='close' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='440'>
        <var-decl name='keep_alive' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='upgrade_header' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='456'>
        <var-decl name='upgrade_token' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='464'>
        <var-decl name='last' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='472'>
        <var-decl name='skipped' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='length' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='576'>
        <var-decl name='left' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='640'>
        <var-decl name='offset' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='704'>
        <var-decl name='error' type-id='60bb5b30' visibility='default'/>
      </data-member>
    </class-decl>
    <array-type-def dimensions='1' type-id='8f92235e' size-in-bits='96' id='6f7eb9e8'>
      <subrange length='3' type-id='f0981eeb' id='56f209d2'/>
    </array-type-def>
    <pointer-type-def type-id='96aee64e' size-in-bits='64' id='ec996d54'/>
    <pointer-type-def type-id='cdfbef31' size-in-bits='64' id='196f1229'/>
    <qualified-type-def type-id='96aee64e' const='yes' id='168fe933'/>
    <pointer-type-def type-id='168fe933' size-in-bits='64' id='9d8bf25b'/>
    <qualified-type-def type-id='cdfbef31' const='yes' id='a7bc023c'/>
    <pointer-type-def type-id='a7bc023c' size-in-bits='64' id='22f748a2'/>
    <function-decl name='codec_http_init' mangled-name='codec_http_init' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_http_init'>
      <parameter type-id='ec996d54'/>
      <parameter type-id='aa56dec3'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_http_has_token' mangled-name='codec_http_has_token' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_http_has_token'>
      <parameter type-id='1cac9236'/>
      <parameter type-id='1cac9236'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_http_next' mangled-name='codec_http_next' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_http_next'>
      <parameter type-id='ec996d54'/>
      <parameter type-id='78c0d1a1'/>
      <parameter type-id='196f1229'/>
      <return type-id='eca08624'/>
    </function-decl>
    <function-decl name='codec_http_no_body' mangled-name='codec_http_no_body' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_http_no_body'>
      <parameter type-id='ec996d54'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_http_may_close' mangled-name='codec_http_may_close' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_http_may_close'>
      <parameter type-id='9d8bf25b'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_http_check' mangled-name='codec_http_check' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_http_check'>
      <parameter type-id='22f748a2'/>
      <parameter type-id='c894953d'/>
      <return type-id='9ee778b1'/>
    </function-decl>
    <function-decl name='codec_http_encode' mangled-name='codec_http_encode' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_http_encode'>
      <parameter type-id='22f748a2'/>
      <parameter type-id='c894953d'/>
      <parameter type-id='ae3e8ca6'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='b59d7dce'/>
    </function-decl>
    <function-decl name='codec_http_error_text' mangled-name='codec_http_error_text' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_http_error_text'>
      <parameter type-id='95e97e5f'/>
      <return type-id='80f4b756'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='info.c' language='LANG_C11'>
    <enum-decl name='codec_info_end' id='2d8e7109'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_INFO_SPACE' value='0'/>
      <enumerator name='CODEC_INFO_NO_SPACE' value='1'/>
    </enum-decl>
    <class-decl name='codec_info' size-in-bits='4544' is-struct='yes' visibility='default' id='97c22876'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='server_id' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='server_name' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='version' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='proto' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='git_commit' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='576'>
        <var-decl name='go' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='704'>
        <var-decl name='host' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='832'>
        <var-decl name='port' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='896'>
        <var-decl name='headers' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='904'>
        <var-decl name='auth_required' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='912'>
        <var-decl name='tls_required' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='920'>
        <var-decl name='tls_verify' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='928'>
        <var-decl name='tls_available' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='960'>
        <var-decl name='max_payload' type-id='3ff5601b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='992'>
        <var-decl name='jetstream' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1024'>
        <var-decl name='ip' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1152'>
        <var-decl name='client_id' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1216'>
        <var-decl name='client_ip' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1344'>
        <var-decl name='nonce' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1472'>
        <var-decl name='cluster' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1600'>
        <var-decl name='cluster_dynamic' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1664'>
        <var-decl name='domain' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1792'>
        <var-decl name='connect_urls' type-id='e2eaefa9' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1920'>
        <var-decl name='ws_connect_urls' type-id='e2eaefa9' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2048'>
        <var-decl name='ldm' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2112'>
        <var-decl name='compression' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2240'>
        <var-decl name='connect_info' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2304'>
        <var-decl name='remote_account' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2432'>
        <var-decl name='acc_is_sys' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2496'>
        <var-decl name='api_lvl' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2560'>
        <var-decl name='may_import' type-id='91fe4549' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2816'>
        <var-decl name='has_import' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2880'>
        <var-decl name='may_export' type-id='91fe4549' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3136'>
        <var-decl name='has_export' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3144'>
        <var-decl name='lnoc' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3152'>
        <var-decl name='lnocu' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3160'>
        <var-decl name='ln' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3168'>
        <var-decl name='info_on_connect' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3200'>
        <var-decl name='route_pool_size' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3264'>
        <var-decl name='route_pool_idx' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3328'>
        <var-decl name='route_account' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3456'>
        <var-decl name='route_acc_add_reqid' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3584'>
        <var-decl name='gossip_mode' type-id='b96825af' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3648'>
        <var-decl name='gateway' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3776'>
        <var-decl name='gateway_urls' type-id='e2eaefa9' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3904'>
        <var-decl name='gateway_url' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='4032'>
        <var-decl name='gateway_cmd' type-id='b96825af' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='4096'>
        <var-decl name='gateway_cmd_payload' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='4224'>
        <var-decl name='gateway_nrp' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='4232'>
        <var-decl name='gateway_iom' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='4288'>
        <var-decl name='leafnode_urls' type-id='e2eaefa9' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='4416'>
        <var-decl name='xkey' type-id='a410b97b' visibility='default'/>
      </data-member>
    </class-decl>
    <typedef-decl name='__int32_t' type-id='95e97e5f' id='33f57a65'/>
    <typedef-decl name='int32_t' type-id='33f57a65' id='3ff5601b'/>
    <pointer-type-def type-id='97c22876' size-in-bits='64' id='a68c1b5c'/>
    <qualified-type-def type-id='97c22876' const='yes' id='b8461637'/>
    <pointer-type-def type-id='b8461637' size-in-bits='64' id='3354cfa7'/>
    <function-decl name='codec_info_read' mangled-name='codec_info_read' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_info_read'>
      <parameter type-id='a68c1b5c'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='28a90a69'/>
      <parameter type-id='45d19a91'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_info_write' mangled-name='codec_info_write' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_info_write'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='3354cfa7'/>
      <parameter type-id='2d8e7109'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <var-decl name='codec_permission_table' type-id='0dca625e' mangled-name='codec_permission_table' visibility='default' elf-symbol-id='codec_permission_table'/>
    <var-decl name='codec_info_table' type-id='0dca625e' mangled-name='codec_info_table' visibility='default' elf-symbol-id='codec_info_table'/>
  </abi-instr>
  <abi-instr address-size='64' path='jetstream.c' language='LANG_C11'>
    <enum-decl name='codec_js_rc' id='2bbadaa6'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_JS_OK' value='0'/>
      <enumerator name='CODEC_JS_ERROR' value='1'/>
      <enumerator name='CODEC_JS_INVALID' value='2'/>
    </enum-decl>
    <class-decl name='codec_js_error' size-in-bits='192' is-struct='yes' visibility='default' id='19a9a8a8'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='code' type-id='3ff5601b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='err_code' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='description' type-id='a410b97b' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_js_pub_ack' size-in-bits='960' is-struct='yes' visibility='default' id='e8333b7b'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='stream' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='domain' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='seq' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='duplicate' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='value' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='batch' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='640'>
        <var-decl name='count' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='704'>
        <var-decl name='has_error' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='768'>
        <var-decl name='error' type-id='19a9a8a8' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_js_response' size-in-bits='384' is-struct='yes' visibility='default' id='8b6b8661'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='type' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='has_error' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='error' type-id='19a9a8a8' visibility='default'/>
      </data-member>
    </class-decl>
    <pointer-type-def type-id='e8333b7b' size-in-bits='64' id='18a5c5fb'/>
    <pointer-type-def type-id='8b6b8661' size-in-bits='64' id='34213df9'/>
    <function-decl name='codec_js_pub_ack_read' mangled-name='codec_js_pub_ack_read' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_js_pub_ack_read'>
      <parameter type-id='1cac9236'/>
      <parameter type-id='18a5c5fb'/>
      <parameter type-id='28a90a69'/>
      <parameter type-id='45d19a91'/>
      <return type-id='2bbadaa6'/>
    </function-decl>
    <function-decl name='codec_js_response_read' mangled-name='codec_js_response_read' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_js_response_read'>
      <parameter type-id='1cac9236'/>
      <parameter type-id='34213df9'/>
      <parameter type-id='28a90a69'/>
      <parameter type-id='45d19a91'/>
      <return type-id='2bbadaa6'/>
    </function-decl>
    <var-decl name='codec_js_error_table' type-id='0dca625e' mangled-name='codec_js_error_table' visibility='default' elf-symbol-id='codec_js_error_table'/>
  </abi-instr>
  <abi-instr address-size='64' path='json_copy.c' language='LANG_C11'>
    <function-decl name='codec_json_copy' mangled-name='codec_json_copy' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_json_copy'>
      <parameter type-id='2998fc9c'/>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='28a90a69'/>
      <return type-id='c894953d'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='json_error.c' language='LANG_C11'>
    <qualified-type-def type-id='29550079' const='yes' id='cba3946c'/>
    <pointer-type-def type-id='cba3946c' size-in-bits='64' id='d8826a32'/>
    <function-decl name='codec_json_error_text' mangled-name='codec_json_error_text' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_json_error_text'>
      <parameter type-id='d8826a32'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='26a90f95'/>
      <return type-id='b59d7dce'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='json_pull.c' language='LANG_C11'>
    <class-decl name='codec_json' size-in-bits='10432' is-struct='yes' visibility='default' id='d9e5dd20'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='text' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='pos' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='depth' type-id='f0981eec' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='224'>
        <var-decl name='expect' type-id='95e97e5f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='error' type-id='82e10033' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='error_at' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='in_object' type-id='7f85c61a' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_json_token' size-in-bits='256' is-struct='yes' visibility='default' id='3c5d4f1a'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='text' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='at' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='plain' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='200'>
        <var-decl name='integer' type-id='c894953d' visibility='default'/>
      </data-member>
    </class-decl>
    <array-type-def dimensions='1' type-id='b96825af' size-in-bits='10000' id='7f85c61a'>
      <subrange length='1250' type-id='f0981eeb' id='2176f2a3'/>
    </array-type-def>
    <pointer-type-def type-id='d9e5dd20' size-in-bits='64' id='7a7ab226'/>
    <pointer-type-def type-id='3c5d4f1a' size-in-bits='64' id='84ee7bb8'/>
    <qualified-type-def type-id='3c5d4f1a' const='yes' id='21e74b3f'/>
    <pointer-type-def type-id='21e74b3f' size-in-bits='64' id='741b320f'/>
    <function-decl name='codec_json_init' mangled-name='codec_json_init' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_json_init'>
      <parameter type-id='7a7ab226'/>
      <parameter type-id='1cac9236'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_json_next' mangled-name='codec_json_next' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_json_next'>
      <parameter type-id='7a7ab226'/>
      <parameter type-id='84ee7bb8'/>
      <return type-id='86eb128a'/>
    </function-decl>
    <function-decl name='codec_json_again' mangled-name='codec_json_again' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_json_again'>
      <parameter type-id='7a7ab226'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_json_skip' mangled-name='codec_json_skip' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_json_skip'>
      <parameter type-id='7a7ab226'/>
      <parameter type-id='86eb128a'/>
      <parameter type-id='741b320f'/>
      <parameter type-id='78c0d1a1'/>
      <return type-id='c894953d'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='json_read.c' language='LANG_C11'>
    <class-decl name='codec_json_options' size-in-bits='128' is-struct='yes' visibility='default' id='b8ac007d'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='arena' type-id='28a90a69' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='refuse_unknown' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='72'>
        <var-decl name='stream' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='80'>
        <var-decl name='borrow' type-id='c894953d' visibility='default'/>
      </data-member>
    </class-decl>
    <qualified-type-def type-id='b8ac007d' const='yes' id='21efd8e4'/>
    <pointer-type-def type-id='21efd8e4' size-in-bits='64' id='3a924c4a'/>
    <function-decl name='codec_json_read' mangled-name='codec_json_read' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_json_read'>
      <parameter type-id='2998fc9c'/>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='3a924c4a'/>
      <parameter type-id='45d19a91'/>
      <return type-id='c894953d'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='json_value.c' language='LANG_C11'>
    <type-decl name='double' size-in-bits='64' id='a0eb0f08'/>
    <pointer-type-def type-id='a0eb0f08' size-in-bits='64' id='7408d286'/>
    <pointer-type-def type-id='9c313c2d' size-in-bits='64' id='5d6479ae'/>
    <function-decl name='codec_json_decode' mangled-name='codec_json_decode' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_json_decode'>
      <parameter type-id='741b320f'/>
      <parameter type-id='ae3e8ca6'/>
      <return type-id='b59d7dce'/>
    </function-decl>
    <function-decl name='codec_json_key_is' mangled-name='codec_json_key_is' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_json_key_is'>
      <parameter type-id='741b320f'/>
      <parameter type-id='1cac9236'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_json_uint64' mangled-name='codec_json_uint64' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_json_uint64'>
      <parameter type-id='741b320f'/>
      <parameter type-id='5d6479ae'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_json_int64' mangled-name='codec_json_int64' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_json_int64'>
      <parameter type-id='741b320f'/>
      <parameter type-id='cb785ebf'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_json_double' mangled-name='codec_json_double' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_json_double'>
      <parameter type-id='741b320f'/>
      <parameter type-id='7408d286'/>
      <return type-id='c894953d'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='json_write.c' language='LANG_C11'>
    <function-decl name='codec_json_writer_on' mangled-name='codec_json_writer_on' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_json_writer_on'>
      <parameter type-id='710f4d18'/>
      <return type-id='c1885582'/>
    </function-decl>
    <function-decl name='codec_json_object' mangled-name='codec_json_object' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_json_object'>
      <parameter type-id='347bf4f0'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_json_object_end' mangled-name='codec_json_object_end' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_json_object_end'>
      <parameter type-id='347bf4f0'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_json_array' mangled-name='codec_json_array' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_json_array'>
      <parameter type-id='347bf4f0'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_json_array_end' mangled-name='codec_json_array_end' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_json_array_end'>
      <parameter type-id='347bf4f0'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_json_key' mangled-name='codec_json_key' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_json_key'>
      <parameter type-id='347bf4f0'/>
      <parameter type-id='1cac9236'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_json_string' mangled-name='codec_json_string' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_json_string'>
      <parameter type-id='347bf4f0'/>
      <parameter type-id='1cac9236'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_json_int' mangled-name='codec_json_int' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_json_int'>
      <parameter type-id='347bf4f0'/>
      <parameter type-id='9da381c4'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_json_uint' mangled-name='codec_json_uint' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_json_uint'>
      <parameter type-id='347bf4f0'/>
      <parameter type-id='9c313c2d'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_json_bool' mangled-name='codec_json_bool' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_json_bool'>
      <parameter type-id='347bf4f0'/>
      <parameter type-id='c894953d'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_json_null' mangled-name='codec_json_null' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_json_null'>
      <parameter type-id='347bf4f0'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_json_raw' mangled-name='codec_json_raw' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_json_raw'>
      <parameter type-id='347bf4f0'/>
      <parameter type-id='1cac9236'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_json_float' mangled-name='codec_json_float' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_json_float'>
      <parameter type-id='347bf4f0'/>
      <parameter type-id='a0eb0f08'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_json_put_string' mangled-name='codec_json_put_string' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_json_put_string'>
      <parameter type-id='347bf4f0'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='1cac9236'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_json_put_int' mangled-name='codec_json_put_int' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_json_put_int'>
      <parameter type-id='347bf4f0'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='9da381c4'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_json_put_uint' mangled-name='codec_json_put_uint' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_json_put_uint'>
      <parameter type-id='347bf4f0'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='9c313c2d'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_json_put_float' mangled-name='codec_json_put_float' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_json_put_float'>
      <parameter type-id='347bf4f0'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='a0eb0f08'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_json_put_bool' mangled-name='codec_json_put_bool' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_json_put_bool'>
      <parameter type-id='347bf4f0'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='c894953d'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_json_write' mangled-name='codec_json_write' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_json_write'>
      <parameter type-id='347bf4f0'/>
      <parameter type-id='2998fc9c'/>
      <parameter type-id='eaa32e2f'/>
      <return type-id='48b5725f'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='memory.c' language='LANG_C11'>
    <function-decl name='codec_arena_take' mangled-name='codec_arena_take' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_arena_take'>
      <parameter type-id='28a90a69'/>
      <parameter type-id='b59d7dce'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='eaa32e2f'/>
    </function-decl>
    <function-decl name='codec_out_grow' mangled-name='codec_out_grow' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_out_grow'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='ae3e8ca6'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='mqtt.c' language='LANG_C11'>
    <class-decl name='codec_mqtt_filter' size-in-bits='192' is-struct='yes' visibility='default' id='bcfb0b97'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='filter' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='qos' type-id='b96825af' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='136'>
        <var-decl name='no_local' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='144'>
        <var-decl name='retain_as_published' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='152'>
        <var-decl name='retain_handling' type-id='b96825af' visibility='default'/>
      </data-member>
    </class-decl>
    <pointer-type-def type-id='1ddc5ef8' size-in-bits='64' id='d5bd3ffe'/>
    <pointer-type-def type-id='654fbc3f' size-in-bits='64' id='8c013617'/>
    <pointer-type-def type-id='bcfb0b97' size-in-bits='64' id='74f962ef'/>
    <function-decl name='codec_mqtt_init' mangled-name='codec_mqtt_init' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_mqtt_init'>
      <parameter type-id='d5bd3ffe'/>
      <parameter type-id='68c3def5'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_mqtt_payload_taken' mangled-name='codec_mqtt_payload_taken' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_mqtt_payload_taken'>
      <parameter type-id='d5bd3ffe'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_mqtt_next' mangled-name='codec_mqtt_next' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_mqtt_next'>
      <parameter type-id='d5bd3ffe'/>
      <parameter type-id='78c0d1a1'/>
      <parameter type-id='8c013617'/>
      <return type-id='eca08624'/>
    </function-decl>
    <function-decl name='codec_mqtt_filter_next' mangled-name='codec_mqtt_filter_next' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_mqtt_filter_next'>
      <parameter type-id='78c0d1a1'/>
      <parameter type-id='c894953d'/>
      <parameter type-id='74f962ef'/>
      <return type-id='c894953d'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='mqtt_check.c' language='LANG_C11'>
    <qualified-type-def type-id='bcfb0b97' const='yes' id='ac3c10d4'/>
    <pointer-type-def type-id='ac3c10d4' size-in-bits='64' id='208ebfda'/>
    <function-decl name='codec_mqtt_filter_check' mangled-name='codec_mqtt_filter_check' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_mqtt_filter_check'>
      <parameter type-id='208ebfda'/>
      <parameter type-id='c894953d'/>
      <return type-id='9ee778b1'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='mqtt_encode.c' language='LANG_C11'>
    <qualified-type-def type-id='654fbc3f' const='yes' id='7b404496'/>
    <pointer-type-def type-id='7b404496' size-in-bits='64' id='c22c33f4'/>
    <function-decl name='codec_mqtt_check' mangled-name='codec_mqtt_check' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_mqtt_check'>
      <parameter type-id='c22c33f4'/>
      <return type-id='9ee778b1'/>
    </function-decl>
    <function-decl name='codec_mqtt_encode' mangled-name='codec_mqtt_encode' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_mqtt_encode'>
      <parameter type-id='c22c33f4'/>
      <parameter type-id='ae3e8ca6'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='b59d7dce'/>
    </function-decl>
    <function-decl name='codec_mqtt_filter_encode' mangled-name='codec_mqtt_filter_encode' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_mqtt_filter_encode'>
      <parameter type-id='208ebfda'/>
      <parameter type-id='c894953d'/>
      <parameter type-id='ae3e8ca6'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='b59d7dce'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='mqtt_property.c' language='LANG_C11'>
    <enum-decl name='codec_mqtt_value' id='3e85d917'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_MQTT_BYTE' value='1'/>
      <enumerator name='CODEC_MQTT_U16' value='2'/>
      <enumerator name='CODEC_MQTT_U32' value='3'/>
      <enumerator name='CODEC_MQTT_VARINT' value='4'/>
      <enumerator name='CODEC_MQTT_STRING' value='5'/>
      <enumerator name='CODEC_MQTT_BINARY' value='6'/>
      <enumerator name='CODEC_MQTT_PAIR' value='7'/>
    </enum-decl>
    <class-decl name='codec_mqtt_property' size-in-bits='384' is-struct='yes' visibility='default' id='cf37bce8'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='id' type-id='b96825af' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='value' type-id='3e85d917' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='number' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='text' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='pair' type-id='a410b97b' visibility='default'/>
      </data-member>
    </class-decl>
    <pointer-type-def type-id='cf37bce8' size-in-bits='64' id='d51a904e'/>
    <qualified-type-def type-id='cf37bce8' const='yes' id='1d6626cf'/>
    <pointer-type-def type-id='1d6626cf' size-in-bits='64' id='2ccf3a7f'/>
    <function-decl name='codec_mqtt_property_name' mangled-name='codec_mqtt_property_name' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_mqtt_property_name'>
      <parameter type-id='b96825af'/>
      <return type-id='80f4b756'/>
    </function-decl>
    <function-decl name='codec_mqtt_property_next' mangled-name='codec_mqtt_property_next' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_mqtt_property_next'>
      <parameter type-id='78c0d1a1'/>
      <parameter type-id='d51a904e'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_mqtt_property_check' mangled-name='codec_mqtt_property_check' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_mqtt_property_check'>
      <parameter type-id='2ccf3a7f'/>
      <return type-id='9ee778b1'/>
    </function-decl>
    <function-decl name='codec_mqtt_property_encode' mangled-name='codec_mqtt_property_encode' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_mqtt_property_encode'>
      <parameter type-id='2ccf3a7f'/>
      <parameter type-id='ae3e8ca6'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='b59d7dce'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='mqtt_reason.c' language='LANG_C11'>
    <function-decl name='codec_mqtt_reason_is_valid' mangled-name='codec_mqtt_reason_is_valid' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_mqtt_reason_is_valid'>
      <parameter type-id='b96825af'/>
      <parameter type-id='caaca826'/>
      <parameter type-id='b96825af'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_mqtt_reason_text' mangled-name='codec_mqtt_reason_text' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_mqtt_reason_text'>
      <parameter type-id='b96825af'/>
      <parameter type-id='caaca826'/>
      <parameter type-id='b96825af'/>
      <return type-id='80f4b756'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='mqtt_text.c' language='LANG_C11'>
    <function-decl name='codec_mqtt_type_name' mangled-name='codec_mqtt_type_name' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_mqtt_type_name'>
      <parameter type-id='caaca826'/>
      <return type-id='80f4b756'/>
    </function-decl>
    <function-decl name='codec_mqtt_field_name' mangled-name='codec_mqtt_field_name' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_mqtt_field_name'>
      <parameter type-id='267a47b2'/>
      <return type-id='80f4b756'/>
    </function-decl>
    <function-decl name='codec_mqtt_error_text' mangled-name='codec_mqtt_error_text' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_mqtt_error_text'>
      <parameter type-id='95e97e5f'/>
      <return type-id='80f4b756'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='nkeys.c' language='LANG_C11'>
    <enum-decl name='codec_nkey_kind' id='20c9713d'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_NKEY_ACCOUNT' value='0'/>
      <enumerator name='CODEC_NKEY_CLUSTER' value='16'/>
      <enumerator name='CODEC_NKEY_SERVER' value='104'/>
      <enumerator name='CODEC_NKEY_OPERATOR' value='112'/>
      <enumerator name='CODEC_NKEY_USER' value='160'/>
      <enumerator name='CODEC_NKEY_CURVE' value='184'/>
    </enum-decl>
    <pointer-type-def type-id='20c9713d' size-in-bits='64' id='a5af42e8'/>
    <function-decl name='codec_nkey_is' mangled-name='codec_nkey_is' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_nkey_is'>
      <parameter type-id='1cac9236'/>
      <parameter type-id='20c9713d'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_nkey_decode_public' mangled-name='codec_nkey_decode_public' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_nkey_decode_public'>
      <parameter type-id='1cac9236'/>
      <parameter type-id='a5af42e8'/>
      <parameter type-id='ae3e8ca6'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_nkey_decode_seed' mangled-name='codec_nkey_decode_seed' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_nkey_decode_seed'>
      <parameter type-id='1cac9236'/>
      <parameter type-id='a5af42e8'/>
      <parameter type-id='ae3e8ca6'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_nkey_encode_public' mangled-name='codec_nkey_encode_public' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_nkey_encode_public'>
      <parameter type-id='20c9713d'/>
      <parameter type-id='9f7200cf'/>
      <parameter type-id='26a90f95'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_nkey_encode_seed' mangled-name='codec_nkey_encode_seed' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_nkey_encode_seed'>
      <parameter type-id='20c9713d'/>
      <parameter type-id='9f7200cf'/>
      <parameter type-id='26a90f95'/>
      <return type-id='48b5725f'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='proxy.c' language='LANG_C11'>
    <array-type-def dimensions='1' type-id='e7f43f72' size-in-bits='96' id='bbc7e9a6'>
      <subrange length='6' type-id='f0981eeb' id='52fa524b'/>
    </array-type-def>
    <class-decl name='codec_proxy' size-in-bits='320' is-struct='yes' visibility='default' id='18e75302'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='cs' type-id='95e97e5f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='done' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='40'>
        <var-decl name='seen' type-id='b96825af' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='48'>
        <var-decl name='words' type-id='b96825af' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='56'>
        <var-decl name='word' type-id='bbc7e9a6' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='error' type-id='60bb5b30' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='__anonymous_struct__' size-in-bits='16' is-struct='yes' is-anonymous='yes' visibility='default' id='e7f43f72'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='at' type-id='b96825af' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='8'>
        <var-decl name='len' type-id='b96825af' visibility='default'/>
      </data-member>
    </class-decl>
    <pointer-type-def type-id='18e75302' size-in-bits='64' id='54cc4970'/>
    <pointer-type-def type-id='d05c72c5' size-in-bits='64' id='68a4d615'/>
    <qualified-type-def type-id='d05c72c5' const='yes' id='f5086112'/>
    <pointer-type-def type-id='f5086112' size-in-bits='64' id='f4310b28'/>
    <function-decl name='codec_proxy_init' mangled-name='codec_proxy_init' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_proxy_init'>
      <parameter type-id='54cc4970'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_proxy_next' mangled-name='codec_proxy_next' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_proxy_next'>
      <parameter type-id='54cc4970'/>
      <parameter type-id='78c0d1a1'/>
      <parameter type-id='68a4d615'/>
      <return type-id='eca08624'/>
    </function-decl>
    <function-decl name='codec_proxy_check' mangled-name='codec_proxy_check' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_proxy_check'>
      <parameter type-id='f4310b28'/>
      <return type-id='9ee778b1'/>
    </function-decl>
    <function-decl name='codec_proxy_encode' mangled-name='codec_proxy_encode' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_proxy_encode'>
      <parameter type-id='f4310b28'/>
      <parameter type-id='ae3e8ca6'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='b59d7dce'/>
    </function-decl>
    <function-decl name='codec_proxy_address' mangled-name='codec_proxy_address' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_proxy_address'>
      <parameter type-id='0a1bb05e'/>
      <parameter type-id='9f7200cf'/>
      <parameter type-id='26a90f95'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_proxy_error_text' mangled-name='codec_proxy_error_text' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_proxy_error_text'>
      <parameter type-id='95e97e5f'/>
      <return type-id='80f4b756'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='pull.c' language='LANG_C11'>
    <class-decl name='codec_pull' size-in-bits='832' is-struct='yes' visibility='default' id='8f875bf5'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='json' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='batch' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='expires' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='max_bytes' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='no_wait' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='idle_heartbeat' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='group' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='min_pending' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='576'>
        <var-decl name='min_ack_pending' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='640'>
        <var-decl name='id' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='768'>
        <var-decl name='priority' type-id='9da381c4' visibility='default'/>
      </data-member>
    </class-decl>
    <pointer-type-def type-id='8f875bf5' size-in-bits='64' id='23a051a5'/>
    <qualified-type-def type-id='8f875bf5' const='yes' id='d90dbdcc'/>
    <pointer-type-def type-id='d90dbdcc' size-in-bits='64' id='96a1f112'/>
    <function-decl name='codec_pull_read_exact' mangled-name='codec_pull_read_exact' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_pull_read_exact'>
      <parameter type-id='1cac9236'/>
      <parameter type-id='23a051a5'/>
      <parameter type-id='28a90a69'/>
      <parameter type-id='45d19a91'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_pull_read' mangled-name='codec_pull_read' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_pull_read'>
      <parameter type-id='1cac9236'/>
      <parameter type-id='23a051a5'/>
      <parameter type-id='28a90a69'/>
      <parameter type-id='45d19a91'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_pull_write' mangled-name='codec_pull_write' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_pull_write'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='96a1f112'/>
      <return type-id='48b5725f'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='quote.c' language='LANG_C11'>
    <function-decl name='codec_quote' mangled-name='codec_quote' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_quote'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='1cac9236'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_quote_char' mangled-name='codec_quote_char' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_quote_char'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='1cac9236'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_quote_back' mangled-name='codec_quote_back' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_quote_back'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='1cac9236'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_quote_ascii' mangled-name='codec_quote_ascii' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_quote_ascii'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='1cac9236'/>
      <return type-id='48b5725f'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='raft.c' language='LANG_C11'>
    <class-decl name='codec_raft' size-in-bits='384' is-struct='yes' visibility='default' id='0ef39645'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='kind' type-id='15d8178b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='next' type-id='15d8178b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='length' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='at' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='entries_left' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='error' type-id='60bb5b30' visibility='default'/>
      </data-member>
    </class-decl>
    <pointer-type-def type-id='60bb5b30' size-in-bits='64' id='8f06cb86'/>
    <pointer-type-def type-id='0ef39645' size-in-bits='64' id='42a18fb5'/>
    <pointer-type-def type-id='69c25d0a' size-in-bits='64' id='67a44268'/>
    <pointer-type-def type-id='54fcdb36' size-in-bits='64' id='0fb22f9c'/>
    <pointer-type-def type-id='3d7b2a7a' size-in-bits='64' id='5189bea8'/>
    <function-decl name='codec_raft_kind_of' mangled-name='codec_raft_kind_of' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_raft_kind_of'>
      <parameter type-id='1cac9236'/>
      <parameter type-id='9c313c2d'/>
      <return type-id='15d8178b'/>
    </function-decl>
    <function-decl name='codec_raft_init' mangled-name='codec_raft_init' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_raft_init'>
      <parameter type-id='42a18fb5'/>
      <parameter type-id='15d8178b'/>
      <parameter type-id='9c313c2d'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_raft_next' mangled-name='codec_raft_next' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_raft_next'>
      <parameter type-id='42a18fb5'/>
      <parameter type-id='78c0d1a1'/>
      <parameter type-id='5189bea8'/>
      <return type-id='eca08624'/>
    </function-decl>
    <function-decl name='codec_raft_decode' mangled-name='codec_raft_decode' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_raft_decode'>
      <parameter type-id='15d8178b'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='5189bea8'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_raft_append_decode' mangled-name='codec_raft_append_decode' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_raft_append_decode'>
      <parameter type-id='1cac9236'/>
      <parameter type-id='67a44268'/>
      <parameter type-id='8f06cb86'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_raft_entry_next' mangled-name='codec_raft_entry_next' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_raft_entry_next'>
      <parameter type-id='78c0d1a1'/>
      <parameter type-id='0fb22f9c'/>
      <return type-id='c894953d'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='raft_encode.c' language='LANG_C11'>
    <qualified-type-def type-id='ca64adf5' const='yes' id='e6e77ca0'/>
    <pointer-type-def type-id='e6e77ca0' size-in-bits='64' id='08690d3e'/>
    <qualified-type-def type-id='54fcdb36' const='yes' id='72a69597'/>
    <pointer-type-def type-id='72a69597' size-in-bits='64' id='393db887'/>
    <qualified-type-def type-id='3d7b2a7a' const='yes' id='052db053'/>
    <pointer-type-def type-id='052db053' size-in-bits='64' id='9fecce7b'/>
    <function-decl name='codec_raft_check' mangled-name='codec_raft_check' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_raft_check'>
      <parameter type-id='9fecce7b'/>
      <return type-id='9ee778b1'/>
    </function-decl>
    <function-decl name='codec_raft_encode' mangled-name='codec_raft_encode' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_raft_encode'>
      <parameter type-id='9fecce7b'/>
      <parameter type-id='ae3e8ca6'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='b59d7dce'/>
    </function-decl>
    <function-decl name='codec_raft_append_encode' mangled-name='codec_raft_append_encode' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_raft_append_encode'>
      <parameter type-id='08690d3e'/>
      <parameter type-id='393db887'/>
      <parameter type-id='b59d7dce'/>
      <parameter type-id='9c313c2d'/>
      <parameter type-id='ae3e8ca6'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='b59d7dce'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='raft_text.c' language='LANG_C11'>
    <function-decl name='codec_raft_error_text' mangled-name='codec_raft_error_text' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_raft_error_text'>
      <parameter type-id='95e97e5f'/>
      <return type-id='80f4b756'/>
    </function-decl>
    <function-decl name='codec_raft_kind_name' mangled-name='codec_raft_kind_name' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_raft_kind_name'>
      <parameter type-id='15d8178b'/>
      <return type-id='80f4b756'/>
    </function-decl>
    <function-decl name='codec_raft_entry_type_name' mangled-name='codec_raft_entry_type_name' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_raft_entry_type_name'>
      <parameter type-id='b96825af'/>
      <return type-id='80f4b756'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='reader.c' language='LANG_C11'>
    <enum-decl name='reader_found' id='cf7d8178'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='READER_MESSAGE' value='0'/>
      <enumerator name='READER_HEAD' value='1'/>
      <enumerator name='READER_PAYLOAD' value='2'/>
      <enumerator name='READER_MORE' value='3'/>
      <enumerator name='READER_ERROR' value='4'/>
    </enum-decl>
    <class-decl name='codec_reader' size-in-bits='2368' is-struct='yes' visibility='default' id='c380d389'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='parser' type-id='ac5ab59d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1664'>
        <var-decl name='skip_large' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1728'>
        <var-decl name='error' type-id='60bb5b30' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1856'>
        <var-decl name='has_skipped' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1920'>
        <var-decl name='protocol' type-id='5c7c76a1' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1984'>
        <var-decl name='buffer' type-id='ae3e8ca6' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2048'>
        <var-decl name='cap' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2112'>
        <var-decl name='held' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2176'>
        <var-decl name='parsed' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2240'>
        <var-decl name='discard' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2304'>
        <var-decl name='offset' type-id='9c313c2d' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_reader_protocol' size-in-bits='320' is-struct='yes' visibility='default' id='3c47e222'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='step' type-id='79524644' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='rewind' type-id='cfe1b69c' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='payload_taken' type-id='4768b7d6' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='error_text' type-id='36b5e028' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='trailer' type-id='b59d7dce' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='reader_step' size-in-bits='128' is-struct='yes' visibility='default' id='ba862f91'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='found' type-id='cf7d8178' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='size' type-id='b59d7dce' visibility='default'/>
      </data-member>
    </class-decl>
    <union-decl name='__anonymous_union__' size-in-bits='1664' is-anonymous='yes' visibility='default' id='ac5ab59d'>
      <data-member access='public'>
        <var-decl name='client' type-id='84972e55' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='server' type-id='23da8521' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='mqtt' type-id='1ddc5ef8' visibility='default'/>
      </data-member>
    </union-decl>
    <pointer-type-def type-id='c380d389' size-in-bits='64' id='e4925ff1'/>
    <pointer-type-def type-id='cacf0f16' size-in-bits='64' id='36b5e028'/>
    <qualified-type-def type-id='c380d389' const='yes' id='d742218c'/>
    <pointer-type-def type-id='d742218c' size-in-bits='64' id='831af852'/>
    <qualified-type-def type-id='3c47e222' const='yes' id='adfa9751'/>
    <pointer-type-def type-id='adfa9751' size-in-bits='64' id='5c7c76a1'/>
    <pointer-type-def type-id='12894482' size-in-bits='64' id='79524644'/>
    <pointer-type-def type-id='4ba9aed2' size-in-bits='64' id='cfe1b69c'/>
    <pointer-type-def type-id='3dd7ea44' size-in-bits='64' id='4768b7d6'/>
    <function-decl name='codec_reader_at_boundary' mangled-name='codec_reader_at_boundary' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_reader_at_boundary'>
      <parameter type-id='831af852'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_reader_error_text' mangled-name='codec_reader_error_text' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_reader_error_text'>
      <parameter type-id='831af852'/>
      <return type-id='80f4b756'/>
    </function-decl>
    <function-type size-in-bits='64' id='12894482'>
      <parameter type-id='e4925ff1'/>
      <parameter type-id='78c0d1a1'/>
      <parameter type-id='eaa32e2f'/>
      <return type-id='ba862f91'/>
    </function-type>
    <function-type size-in-bits='64' id='4ba9aed2'>
      <parameter type-id='e4925ff1'/>
      <return type-id='48b5725f'/>
    </function-type>
    <function-type size-in-bits='64' id='3dd7ea44'>
      <parameter type-id='e4925ff1'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='48b5725f'/>
    </function-type>
    <function-type size-in-bits='64' id='cacf0f16'>
      <parameter type-id='95e97e5f'/>
      <return type-id='80f4b756'/>
    </function-type>
  </abi-instr>
  <abi-instr address-size='64' path='reader_client.c' language='LANG_C11'>
    <pointer-type-def type-id='d8d7bcaa' size-in-bits='64' id='fd012108'/>
    <function-decl name='codec_reader_for_client' mangled-name='codec_reader_for_client' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_reader_for_client'>
      <parameter type-id='e4925ff1'/>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_read_client' mangled-name='codec_read_client' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_read_client'>
      <parameter type-id='e4925ff1'/>
      <parameter type-id='78c0d1a1'/>
      <parameter type-id='fd012108'/>
      <return type-id='eca08624'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='reader_mqtt.c' language='LANG_C11'>
    <function-decl name='codec_reader_for_mqtt' mangled-name='codec_reader_for_mqtt' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_reader_for_mqtt'>
      <parameter type-id='e4925ff1'/>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='b59d7dce'/>
      <parameter type-id='68c3def5'/>
      <parameter type-id='b96825af'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_read_mqtt' mangled-name='codec_read_mqtt' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_read_mqtt'>
      <parameter type-id='e4925ff1'/>
      <parameter type-id='78c0d1a1'/>
      <parameter type-id='8c013617'/>
      <return type-id='eca08624'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='reader_server.c' language='LANG_C11'>
    <pointer-type-def type-id='d590de56' size-in-bits='64' id='c170814c'/>
    <function-decl name='codec_reader_for_server' mangled-name='codec_reader_for_server' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_reader_for_server'>
      <parameter type-id='e4925ff1'/>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_read_server' mangled-name='codec_read_server' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_read_server'>
      <parameter type-id='e4925ff1'/>
      <parameter type-id='78c0d1a1'/>
      <parameter type-id='c170814c'/>
      <return type-id='eca08624'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='refusal.c' language='LANG_C11'>
    <function-decl name='codec_refusal_text' mangled-name='codec_refusal_text' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_refusal_text'>
      <parameter type-id='9ee778b1'/>
      <return type-id='80f4b756'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='server.c' language='LANG_C11'>
    <pointer-type-def type-id='23da8521' size-in-bits='64' id='241fb569'/>
    <function-decl name='codec_server_init' mangled-name='codec_server_init' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_server_init'>
      <parameter type-id='241fb569'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_server_error_text' mangled-name='codec_server_error_text' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_server_error_text'>
      <parameter type-id='95e97e5f'/>
      <return type-id='80f4b756'/>
    </function-decl>
    <function-decl name='codec_server_payload_taken' mangled-name='codec_server_payload_taken' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_server_payload_taken'>
      <parameter type-id='241fb569'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='48b5725f'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='subject.c' language='LANG_C11'>
    <function-decl name='codec_subject_token' mangled-name='codec_subject_token' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_subject_token'>
      <parameter type-id='78c0d1a1'/>
      <parameter type-id='78c0d1a1'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_subject_matches' mangled-name='codec_subject_matches' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_subject_matches'>
      <parameter type-id='1cac9236'/>
      <parameter type-id='1cac9236'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_subject_subset' mangled-name='codec_subject_subset' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_subject_subset'>
      <parameter type-id='1cac9236'/>
      <parameter type-id='1cac9236'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_subject_collide' mangled-name='codec_subject_collide' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_subject_collide'>
      <parameter type-id='1cac9236'/>
      <parameter type-id='1cac9236'/>
      <return type-id='c894953d'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='topic.c' language='LANG_C11'>
    <function-decl name='codec_topic_is_valid' mangled-name='codec_topic_is_valid' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_topic_is_valid'>
      <parameter type-id='1cac9236'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_topic_filter_is_valid' mangled-name='codec_topic_filter_is_valid' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_topic_filter_is_valid'>
      <parameter type-id='1cac9236'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_mqtt_text_is_portable' mangled-name='codec_mqtt_text_is_portable' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_mqtt_text_is_portable'>
      <parameter type-id='1cac9236'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_topic_to_subject' mangled-name='codec_topic_to_subject' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_topic_to_subject'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='1cac9236'/>
      <return type-id='9ee778b1'/>
    </function-decl>
    <function-decl name='codec_topic_filter_to_subject' mangled-name='codec_topic_filter_to_subject' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_topic_filter_to_subject'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='1cac9236'/>
      <return type-id='9ee778b1'/>
    </function-decl>
    <function-decl name='codec_subject_to_topic' mangled-name='codec_subject_to_topic' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_subject_to_topic'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='1cac9236'/>
      <return type-id='9ee778b1'/>
    </function-decl>
    <function-decl name='codec_subject_to_topic_filter' mangled-name='codec_subject_to_topic_filter' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_subject_to_topic_filter'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='1cac9236'/>
      <return type-id='9ee778b1'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='user_property.c' language='LANG_C11'>
    <function-decl name='codec_user_property_fits_header' mangled-name='codec_user_property_fits_header' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_user_property_fits_header'>
      <parameter type-id='1cac9236'/>
      <parameter type-id='1cac9236'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_user_property_to_header' mangled-name='codec_user_property_to_header' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_user_property_to_header'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='1cac9236'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_user_property_from_header' mangled-name='codec_user_property_from_header' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_user_property_from_header'>
      <parameter type-id='1cac9236'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='ae3e8ca6'/>
      <parameter type-id='d51a904e'/>
      <return type-id='c894953d'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='value.c' language='LANG_C11'>
    <function-decl name='codec_value_get' mangled-name='codec_value_get' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_value_get'>
      <parameter type-id='61fb657e'/>
      <parameter type-id='80f4b756'/>
      <return type-id='61fb657e'/>
    </function-decl>
    <function-decl name='codec_value_error_text' mangled-name='codec_value_error_text' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_value_error_text'>
      <parameter type-id='95e97e5f'/>
      <return type-id='80f4b756'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='value_read.c' language='LANG_C11'>
    <enum-decl name='codec_value_error' id='8889aa3d'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_VALUE_OK' value='0'/>
      <enumerator name='CODEC_VALUE_SYNTAX' value='1'/>
      <enumerator name='CODEC_VALUE_TYPE' value='2'/>
      <enumerator name='CODEC_VALUE_TOO_DEEP' value='3'/>
      <enumerator name='CODEC_VALUE_BASE64' value='4'/>
      <enumerator name='CODEC_VALUE_NO_ROOM' value='5'/>
      <enumerator name='CODEC_VALUE_TOO_LONG' value='6'/>
    </enum-decl>
    <pointer-type-def type-id='8889aa3d' size-in-bits='64' id='3ddde444'/>
    <function-decl name='codec_value_read_json' mangled-name='codec_value_read_json' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_value_read_json'>
      <parameter type-id='1cac9236'/>
      <parameter type-id='28a90a69'/>
      <parameter type-id='9611d4ef'/>
      <return type-id='8889aa3d'/>
    </function-decl>
    <function-decl name='codec_value_read_msgpack' mangled-name='codec_value_read_msgpack' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_value_read_msgpack'>
      <parameter type-id='78c0d1a1'/>
      <parameter type-id='b59d7dce'/>
      <parameter type-id='28a90a69'/>
      <parameter type-id='9611d4ef'/>
      <parameter type-id='78c01427'/>
      <parameter type-id='3ddde444'/>
      <return type-id='eca08624'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='value_write.c' language='LANG_C11'>
    <function-decl name='codec_value_write_json' mangled-name='codec_value_write_json' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_value_write_json'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='61fb657e'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_value_write_msgpack' mangled-name='codec_value_write_msgpack' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_value_write_msgpack'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='61fb657e'/>
      <return type-id='c894953d'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='wire.c' language='LANG_C11'>
    <enum-decl name='codec_ws_masking' id='5abd4566'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='CODEC_WS_MASK_REQUIRED' value='0'/>
      <enumerator name='CODEC_WS_MASK_NONE' value='1'/>
      <enumerator name='CODEC_WS_MASK_AS_SAID' value='2'/>
    </enum-decl>
    <class-decl name='codec_wire' size-in-bits='2048' is-struct='yes' visibility='default' id='90899893'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='whole' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='protocol' type-id='976258e3' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='96'>
        <var-decl name='direction' type-id='7601e7b0' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='consumed' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='begin' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='awaited' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='' type-id='ac5ab59e' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='codec_ws' size-in-bits='1152' is-struct='yes' visibility='default' id='906ed570'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='masking' type-id='5abd4566' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='deflate' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='40'>
        <var-decl name='in_message' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='48'>
        <var-decl name='head_complete' type-id='c894953d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='cs' type-id='95e97e5f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='96'>
        <var-decl name='seen' type-id='b96825af' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='left' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='offset' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='frame' type-id='9e5d19b7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1024'>
        <var-decl name='error' type-id='60bb5b30' visibility='default'/>
      </data-member>
    </class-decl>
    <union-decl name='__anonymous_union__7' size-in-bits='1728' is-anonymous='yes' visibility='default' id='ac5ab59e'>
      <data-member access='public'>
        <var-decl name='client' type-id='84972e55' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='server' type-id='23da8521' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='fabric' type-id='1b0e61c7' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='mqtt' type-id='1ddc5ef8' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='http' type-id='96aee64e' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='ws' type-id='906ed570' visibility='default'/>
      </data-member>
      <data-member access='public'>
        <var-decl name='proxy' type-id='18e75302' visibility='default'/>
      </data-member>
    </union-decl>
    <pointer-type-def type-id='90899893' size-in-bits='64' id='e4430c43'/>
    <qualified-type-def type-id='90899893' const='yes' id='80e4f286'/>
    <pointer-type-def type-id='80e4f286' size-in-bits='64' id='946a04c4'/>
    <function-decl name='codec_protocol_name' mangled-name='codec_protocol_name' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_protocol_name'>
      <parameter type-id='976258e3'/>
      <return type-id='80f4b756'/>
    </function-decl>
    <function-decl name='codec_protocol_of' mangled-name='codec_protocol_of' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_protocol_of'>
      <parameter type-id='1cac9236'/>
      <return type-id='976258e3'/>
    </function-decl>
    <function-decl name='codec_wire_init' mangled-name='codec_wire_init' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_wire_init'>
      <parameter type-id='e4430c43'/>
      <parameter type-id='976258e3'/>
      <parameter type-id='7601e7b0'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_wire_next' mangled-name='codec_wire_next' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_wire_next'>
      <parameter type-id='e4430c43'/>
      <parameter type-id='78c0d1a1'/>
      <parameter type-id='bd698ea0'/>
      <return type-id='eca08624'/>
    </function-decl>
    <function-decl name='codec_wire_payload_left' mangled-name='codec_wire_payload_left' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_wire_payload_left'>
      <parameter type-id='946a04c4'/>
      <return type-id='b59d7dce'/>
    </function-decl>
    <function-decl name='codec_wire_payload_taken' mangled-name='codec_wire_payload_taken' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_wire_payload_taken'>
      <parameter type-id='e4430c43'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_wire_learn' mangled-name='codec_wire_learn' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_wire_learn'>
      <parameter type-id='e4430c43'/>
      <parameter type-id='c384d321'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_event_check' mangled-name='codec_event_check' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_event_check'>
      <parameter type-id='c384d321'/>
      <return type-id='9ee778b1'/>
    </function-decl>
    <function-decl name='codec_event_encode' mangled-name='codec_event_encode' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_event_encode'>
      <parameter type-id='c384d321'/>
      <parameter type-id='ae3e8ca6'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='b59d7dce'/>
    </function-decl>
    <function-decl name='codec_event_error_text' mangled-name='codec_event_error_text' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_event_error_text'>
      <parameter type-id='c384d321'/>
      <return type-id='80f4b756'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='wire_guess.c' language='LANG_C11'>
    <function-decl name='codec_protocol_guess' mangled-name='codec_protocol_guess' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_protocol_guess'>
      <parameter type-id='1cac9236'/>
      <parameter type-id='1cac9236'/>
      <return type-id='976258e3'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='writer_json.c' language='LANG_C11'>
    <class-decl name='codec_login' size-in-bits='576' is-struct='yes' visibility='default' id='9a572b83'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='name' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='user' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='password' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='token' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='no_echo' type-id='c894953d' visibility='default'/>
      </data-member>
    </class-decl>
    <qualified-type-def type-id='9a572b83' const='yes' id='2f9c29d0'/>
    <pointer-type-def type-id='2f9c29d0' size-in-bits='64' id='ecd6148e'/>
    <function-decl name='codec_write_connect' mangled-name='codec_write_connect' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_write_connect'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='ecd6148e'/>
      <return type-id='9ee778b1'/>
    </function-decl>
    <function-decl name='codec_write_json_member' mangled-name='codec_write_json_member' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_write_json_member'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='1cac9236'/>
      <return type-id='9ee778b1'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='writer_mqtt.c' language='LANG_C11'>
    <qualified-type-def type-id='c45b3aa8' const='yes' id='77e60a11'/>
    <pointer-type-def type-id='77e60a11' size-in-bits='64' id='fa221ae1'/>
    <function-decl name='codec_write_mqtt' mangled-name='codec_write_mqtt' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_write_mqtt'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='c22c33f4'/>
      <return type-id='9ee778b1'/>
    </function-decl>
    <function-decl name='codec_write_mqtt_property' mangled-name='codec_write_mqtt_property' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_write_mqtt_property'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='2ccf3a7f'/>
      <return type-id='9ee778b1'/>
    </function-decl>
    <function-decl name='codec_write_mqtt_connect' mangled-name='codec_write_mqtt_connect' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_write_mqtt_connect'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='b96825af'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='149c6638'/>
      <return type-id='9ee778b1'/>
    </function-decl>
    <function-decl name='codec_write_mqtt_ack' mangled-name='codec_write_mqtt_ack' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_write_mqtt_ack'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='caaca826'/>
      <parameter type-id='149c6638'/>
      <return type-id='9ee778b1'/>
    </function-decl>
    <function-decl name='codec_write_mqtt_bare' mangled-name='codec_write_mqtt_bare' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_write_mqtt_bare'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='caaca826'/>
      <return type-id='9ee778b1'/>
    </function-decl>
    <function-decl name='codec_write_mqtt_publish' mangled-name='codec_write_mqtt_publish' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_write_mqtt_publish'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='b96825af'/>
      <parameter type-id='fa221ae1'/>
      <parameter type-id='2ccf3a7f'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='9ee778b1'/>
    </function-decl>
    <function-decl name='codec_write_mqtt_subscribe' mangled-name='codec_write_mqtt_subscribe' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_write_mqtt_subscribe'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='b96825af'/>
      <parameter type-id='149c6638'/>
      <parameter type-id='208ebfda'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='9ee778b1'/>
    </function-decl>
    <function-decl name='codec_write_mqtt_unsubscribe' mangled-name='codec_write_mqtt_unsubscribe' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_write_mqtt_unsubscribe'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='b96825af'/>
      <parameter type-id='149c6638'/>
      <parameter type-id='208ebfda'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='9ee778b1'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='writer_nats.c' language='LANG_C11'>
    <class-decl name='codec_header' size-in-bits='256' is-struct='yes' visibility='default' id='9c08e247'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='name' type-id='a410b97b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='value' type-id='a410b97b' visibility='default'/>
      </data-member>
    </class-decl>
    <qualified-type-def type-id='7a66ac5d' const='yes' id='d9460a10'/>
    <pointer-type-def type-id='d9460a10' size-in-bits='64' id='4342194e'/>
    <qualified-type-def type-id='9c08e247' const='yes' id='1d756cf2'/>
    <pointer-type-def type-id='1d756cf2' size-in-bits='64' id='37da5808'/>
    <function-decl name='codec_write_client' mangled-name='codec_write_client' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_write_client'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='d7df95d3'/>
      <return type-id='9ee778b1'/>
    </function-decl>
    <function-decl name='codec_write_server' mangled-name='codec_write_server' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_write_server'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='1ba12cf7'/>
      <return type-id='9ee778b1'/>
    </function-decl>
    <function-decl name='codec_write_ping' mangled-name='codec_write_ping' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_write_ping'>
      <parameter type-id='710f4d18'/>
      <return type-id='9ee778b1'/>
    </function-decl>
    <function-decl name='codec_write_pong' mangled-name='codec_write_pong' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_write_pong'>
      <parameter type-id='710f4d18'/>
      <return type-id='9ee778b1'/>
    </function-decl>
    <function-decl name='codec_write_subscribe' mangled-name='codec_write_subscribe' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_write_subscribe'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='1cac9236'/>
      <return type-id='9ee778b1'/>
    </function-decl>
    <function-decl name='codec_write_unsubscribe' mangled-name='codec_write_unsubscribe' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_write_unsubscribe'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='8f92235e'/>
      <return type-id='9ee778b1'/>
    </function-decl>
    <function-decl name='codec_write_pub' mangled-name='codec_write_pub' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_write_pub'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='4342194e'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='1cac9236'/>
      <return type-id='9ee778b1'/>
    </function-decl>
    <function-decl name='codec_write_msg' mangled-name='codec_write_msg' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_write_msg'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='ac0e7320'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='1cac9236'/>
      <return type-id='9ee778b1'/>
    </function-decl>
    <function-decl name='codec_write_publish' mangled-name='codec_write_publish' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_write_publish'>
      <parameter type-id='710f4d18'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='37da5808'/>
      <parameter type-id='b59d7dce'/>
      <parameter type-id='1cac9236'/>
      <return type-id='9ee778b1'/>
    </function-decl>
  </abi-instr>
  <abi-instr address-size='64' path='ws.c' language='LANG_C11'>
    <pointer-type-def type-id='906ed570' size-in-bits='64' id='42b86ae6'/>
    <pointer-type-def type-id='9e5d19b7' size-in-bits='64' id='00160d7f'/>
    <qualified-type-def type-id='9e5d19b7' const='yes' id='7fa3c932'/>
    <pointer-type-def type-id='7fa3c932' size-in-bits='64' id='06d590c8'/>
    <function-decl name='codec_ws_init' mangled-name='codec_ws_init' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_ws_init'>
      <parameter type-id='42b86ae6'/>
      <parameter type-id='5abd4566'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_ws_next' mangled-name='codec_ws_next' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_ws_next'>
      <parameter type-id='42b86ae6'/>
      <parameter type-id='78c0d1a1'/>
      <parameter type-id='00160d7f'/>
      <return type-id='eca08624'/>
    </function-decl>
    <function-decl name='codec_ws_mask' mangled-name='codec_ws_mask' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_ws_mask'>
      <parameter type-id='ae3e8ca6'/>
      <parameter type-id='9f7200cf'/>
      <parameter type-id='b59d7dce'/>
      <parameter type-id='9f7200cf'/>
      <parameter type-id='9c313c2d'/>
      <return type-id='48b5725f'/>
    </function-decl>
    <function-decl name='codec_ws_close_code_valid' mangled-name='codec_ws_close_code_valid' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_ws_close_code_valid'>
      <parameter type-id='f0981eec'/>
      <return type-id='c894953d'/>
    </function-decl>
    <function-decl name='codec_ws_check' mangled-name='codec_ws_check' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_ws_check'>
      <parameter type-id='06d590c8'/>
      <return type-id='9ee778b1'/>
    </function-decl>
    <function-decl name='codec_ws_encode_head' mangled-name='codec_ws_encode_head' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_ws_encode_head'>
      <parameter type-id='06d590c8'/>
      <parameter type-id='ae3e8ca6'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='b59d7dce'/>
    </function-decl>
    <function-decl name='codec_ws_encode' mangled-name='codec_ws_encode' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_ws_encode'>
      <parameter type-id='06d590c8'/>
      <parameter type-id='ae3e8ca6'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='b59d7dce'/>
    </function-decl>
    <function-decl name='codec_ws_encode_close' mangled-name='codec_ws_encode_close' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_ws_encode_close'>
      <parameter type-id='f0981eec'/>
      <parameter type-id='1cac9236'/>
      <parameter type-id='9f7200cf'/>
      <parameter type-id='ae3e8ca6'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='b59d7dce'/>
    </function-decl>
    <function-decl name='codec_ws_error_text' mangled-name='codec_ws_error_text' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='codec_ws_error_text'>
      <parameter type-id='95e97e5f'/>
      <return type-id='80f4b756'/>
    </function-decl>
  </abi-instr>
</abi-corpus>
