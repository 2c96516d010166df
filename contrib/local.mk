EXTRA_DIST += $(contrib_files)

# An existing logrotate file is never replaced, because the administrator may have changed it.
logrotatedir = $(sysconfdir)/logrotate.d

completiondir = $(datadir)/bash-completion/completions
completion_DATA = contrib/completion/aegislb contrib/completion/aegisctl

# needrestart runs this file instead of restarting the service.
needrestartdir = $(sysconfdir)/needrestart/restart.d
needrestart_SCRIPTS = contrib/needrestart/aegislb.service

pkgdata_SCRIPTS = contrib/acme/acme-sh-hook

notifydir = $(pkgdatadir)/notify
notify_SCRIPTS = contrib/notify/notify-cloudflare contrib/notify/notify-hetzner
notify_DATA = contrib/notify/provider_api.py

# The unit contains the installation paths. sysusers and tmpfiles create the user and the directories.
nodist_systemdsystemunit_DATA = contrib/systemd/aegislb.service
CLEANFILES += contrib/systemd/aegislb.service

contrib/systemd/aegislb.service: contrib/systemd/aegislb.service.in Makefile
	$(AM_V_GEN)$(MKDIR_P) contrib/systemd && \
	$(SED) -e 's|@sbindir[@]|$(sbindir)|g' -e 's|@bindir[@]|$(bindir)|g' -e 's|@sysconfdir[@]|$(sysconfdir)|g' \
		$(srcdir)/contrib/systemd/aegislb.service.in >$@.new && mv $@.new $@

install-data-hook:
	$(MKDIR_P) '$(DESTDIR)$(logrotatedir)' '$(DESTDIR)$(sysusersdir)' '$(DESTDIR)$(tmpfilesdir)'
	test -e '$(DESTDIR)$(logrotatedir)/aegislb' || \
		$(INSTALL_DATA) $(srcdir)/contrib/logrotate/aegislb '$(DESTDIR)$(logrotatedir)/aegislb'
	$(INSTALL_DATA) $(srcdir)/contrib/systemd/aegislb.sysusers '$(DESTDIR)$(sysusersdir)/aegislb.conf'
	$(INSTALL_DATA) $(srcdir)/contrib/systemd/aegislb.tmpfiles '$(DESTDIR)$(tmpfilesdir)/aegislb.conf'

uninstall-hook:
	! cmp -s $(srcdir)/contrib/logrotate/aegislb '$(DESTDIR)$(logrotatedir)/aegislb' || \
		rm -f '$(DESTDIR)$(logrotatedir)/aegislb'
	rm -f '$(DESTDIR)$(sysusersdir)/aegislb.conf' '$(DESTDIR)$(tmpfilesdir)/aegislb.conf'
