/* SPDX-License-Identifier: Apache-2.0
 *
 * The table of checks (checks.h). To add one, add a row here and write its function, usually
 * in node_checks.c or cluster_checks.c. tests/cluster/operations/test_doctor.py then fails until
 * the manual names the check.
 *
 * A file defines CHECK and then includes the table. The columns are the name, the function, the
 * bits of enum check_trait, the title and the remedy. Names never change, because settings and
 * scripts use them. */

/* clang-format off */
CHECK(store_in_place, check_store_in_place, CHECK_ALARM,
    "The node's files are where it opened them",
    "Do not stop that node yet, because its open files may be the last copies. Undo a move or a "
    "mount. Otherwise save the data with `shoal export` first, and then see "
    "manual/reference/doctor.md")
CHECK(lasting_store, check_lasting_store, CHECK_ADVICE,
    "The data outlasts a reboot and a new container",
    "Put data_dir on a disk or a persistent volume. If this is only a test, set accept = "
    "lasting_store")
CHECK(machines, check_machines, CHECK_ADVICE | CHECK_OF_CLUSTER,
    "The copies of a key are on different machines",
    "Use at least three machines, and give the nodes of each the same zone with `shoal zone`")
CHECK(zones, check_zones, CHECK_ADVICE | CHECK_OF_CLUSTER,
    "The members of a region lie in several zones, or none has a zone",
    "Spread the members over three zones. Give each its zone with `shoal zone NAME=ZONE`, and in "
    "its settings. If you have only one zone, set accept = zones")
CHECK(certificate, check_certificate, CHECK_ADVICE,
    "The certificate has the names that clients are sent to",
    "Add that name to the certificate's subjectAltName, or correct advertise_client or "
    "advertise_internal. If all clients set one server name, set accept = certificate")
CHECK(status, check_status, 0,
    "The status shows no problem",
    "Follow the advice of `shoal status`")
CHECK(copies, check_copies, CHECK_OF_CLUSTER,
    "Each region has at least three copies",
    "If there are too few members, add a node with `shoal add`. Otherwise run `shoal replicas 3`, "
    "with --region if there are several")
CHECK(zone_and_weight, check_zone_and_weight, 0,
    "The zone and the weight in the settings are in effect",
    "Correct the setting and reload, or put it into effect with `shoal zone` or `shoal weight`")
CHECK(settings, check_settings, 0,
    "No setting is ignored or misleading",
    "Correct or remove it, and run `shoal reload`. A variable or a port needs a restart. If it is "
    "the name of the member or the cluster, keep it and set accept = settings")
CHECK(restart, check_restart, 0,
    "The node could start again with its present files",
    "Restore or correct the file if necessary, and run `shoal reload`, which tests and applies it")
CHECK(data_dir, check_data_dir, 0,
    "Paths are absolute, and data_dir is not under /tmp",
    "Write absolute paths, and run `shoal reload`. To move data_dir to a place such as "
    "/var/lib/shoal, stop the node first")
CHECK(seeds, check_seeds, 0,
    "A node that has lost its disk would not form a new cluster",
    "Give each node two `seed` lines, remove those with `expect`, and run `shoal reload`")
CHECK(barriers, check_barriers, 0,
    "The store is mounted so that syncs reach the disk",
    "Mount the file system without that option")
CHECK(memory, check_memory, 0,
    "The node stays within the memory that it may use",
    "Correct that setting or give the node more memory, as manual/operate/sizing.md says")
CHECK(open_files, check_open_files, 0,
    "The limit of open files is high enough",
    "Allow 1048576 open files (ulimit -Hn, LimitNOFILE), and restart the node")
CHECK(system, check_system, 0,
    "The system has refused no feature that the node has tried to use",
    "Allow netlink sockets (under systemd, add AF_NETLINK to RestrictAddressFamilies), and restart "
    "the node")
CHECK(same, check_same, CHECK_COMPARES,
    "All members have the same version and limits",
    "Finish the upgrade, or give all nodes the same setting and run `shoal reload`")
CHECK(client_address, check_client_address, 0,
    "Clients on other machines can use the node's address",
    "Set listen_client, and advertise_client if you use it, to an address that clients reach")
CHECK(tokens, check_tokens, 0,
    "Clients must authenticate",
    "Set client_auth_file, as manual/operate/security.md says")
CHECK(tls, check_tls, 0,
    "Clients must use TLS",
    "Set it up as manual/operate/tls.md says. If you trust the network, set accept = tls")
CHECK(tls_key, check_tls_key, 0,
    "Other users cannot open the key of the certificate",
    "Run `chmod o=` on that file. If somebody may have read it, replace the key")
CHECK(backup, check_backup, CHECK_ONE_IS_ENOUGH,
    "A backup has succeeded within the last day",
    "Run `shoal backup` on a schedule, as manual/operate/backup.md says")
CHECK(give_up, check_give_up, 0,
    "No setting or hold keeps the cluster from giving up a lost member",
    "End a hold with `shoal hold 0`, and set give_up_after to a time")
CHECK(strict_quorums, check_strict_quorums, 0,
    "By default, reads and writes need a majority of a key's owners",
    "If that suits the data, do nothing. Otherwise remove those settings and run `shoal reload`. "
    "`shoal buckets` shows what each bucket gets")
CHECK(synced_writes, check_synced_writes, 0,
    "By default, writes are synced before they are acknowledged",
    "If that suits the data, do nothing. Otherwise remove `default_dw = 0` or the section's "
    "`dw = 0`, and run `shoal reload`")
CHECK(sizing, check_by_hand, 0,
    "Loops and partitions suit the data to come",
    "See manual/operate/sizing.md")
CHECK(own_disk, check_by_hand, 0,
    "Each node has a local disk of its own",
    "See manual/operate/disks.md")
CHECK(ntp, check_by_hand, 0,
    "All machines run NTP",
    "Check with `timedatectl` on each machine")
CHECK(admin_port, check_by_hand, 0,
    "The admin port is private",
    "Let only your monitoring through the firewall to listen_admin")
CHECK(secrets, check_by_hand, 0,
    "Keys, tokens, identities and settings have a copy elsewhere",
    "Keep them where they survive the loss of the cluster")
CHECK(decisions, check_by_hand, 0,
    "Durability, siblings and encryption at rest are decided",
    "See manual/operate/checklist.md")
CHECK(off_site, check_by_hand, 0,
    "Backups have a tested copy at another site",
    "Use `shoal backup --copy`, and restore that copy into a test cluster")
CHECK(alerts, check_by_hand, 0,
    "Alerts reach a person",
    "See manual/operate/monitoring.md")
CHECK(clients, check_by_hand, 0,
    "Applications know several nodes or gateways",
    "See manual/use/clients.md")
CHECK(rehearsal, check_by_hand, 0,
    "The loss of a node has been rehearsed",
    "Kill one node while your application runs")
/* clang-format on */
