# What `./build.sh install` installs beside the library (runtime/codec/install.cmake): the server, its tools, documents,
# man pages and examples. Not installed is the name nats-server: the Go server's package has that.
include(GNUInstallDirs)
install(TARGETS midge ${decode_programs} midge-store-tool midge-creds midge-cli)
install(DIRECTORY docs/man/ DESTINATION ${CMAKE_INSTALL_MANDIR}/man1 FILES_MATCHING PATTERN "*.1")
install(FILES LICENSE DESTINATION ${CMAKE_INSTALL_DOCDIR})
# This follows the codec library's pages, and replaces them with copies that link to the rest of the manual.
midge_install_pages("")
install(DIRECTORY examples DESTINATION ${CMAKE_INSTALL_DOCDIR})
install(DIRECTORY deploy/monitoring DESTINATION ${CMAKE_INSTALL_DATADIR}/midge)

# The service: its unit names the program where it lies, which the prefix of the installation decides. The configuration
# is an example here; the Debian package (tools/deb.sh) puts it into /etc/midge.
set(service_dir ${CMAKE_CURRENT_LIST_DIR}/package)
install(CODE "set(bindir \"\${CMAKE_INSTALL_PREFIX}/${CMAKE_INSTALL_BINDIR}\")
configure_file(\"${service_dir}/midge.service.in\" \"${CMAKE_BINARY_DIR}/midge.service\" @ONLY)")
install(FILES ${CMAKE_BINARY_DIR}/midge.service DESTINATION lib/systemd/system)
install(FILES ${service_dir}/midge.sysusers DESTINATION lib/sysusers.d RENAME midge.conf)
install(FILES ${service_dir}/midge.conf DESTINATION ${CMAKE_INSTALL_DOCDIR})
install(FILES ${service_dir}/midge.bash DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions RENAME midge)
install(FILES ${service_dir}/_midge DESTINATION ${CMAKE_INSTALL_DATADIR}/zsh/site-functions)
install(FILES ${service_dir}/midge.fish DESTINATION ${CMAKE_INSTALL_DATADIR}/fish/vendor_completions.d)
