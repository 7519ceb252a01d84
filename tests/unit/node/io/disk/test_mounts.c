/* SPDX-License-Identifier: Apache-2.0
 *
 * Which file systems lose a store, by the lines that hosts, containers and sandboxes show. */
#include "node/io/disk/mounts.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

/* A mount may come before its parent. */
static const char table[] =
    "20 21 0:9 / /dev/shm rw - tmpfs tmpfs rw\n"
    "21 1 8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 rw,barrier=1\n"
    "22 21 0:30 / /data rw - ramfs none rw\n"
    "23 22 8:2 /volumes/tmpfs/_data /data/disk rw master:3 shared:4 - xfs /dev/sdb rw\n"
    "24 21 0:31 / /layer rw - overlay overlay rw,lowerdir=/a:/b,upperdir=/c\n"
    "25 21 0:32 / /rootless rw - fuse.fuse-overlayfs fuse-overlayfs rw\n"
    "26 21 8:1 /kubelet/pods/1/volumes/kubernetes.io~empty-dir/d /pod rw - ext4 /dev/sda1 rw\n"
    "27 21 8:3 /kubelet/pods/1/volumes/kubernetes.io~csi/d /claim rw - ext4 /dev/sdc rw\n"
    "28 21 252:0 / /zram rw - ext4 /dev/zram0 rw\n"
    "29 21 0:33 / /with\\040blank rw - tmpfs  rw\n"
    "30 21 0:34 / /covered rw - tmpfs tmpfs rw\n"
    "31 30 8:4 / /covered rw - ext4 /dev/sdd rw,nobarrier\n"
    "32 21 0:35 / /volatile rw - overlay overlay rw,upperdir=/c,volatile\n"
    "33 21 0:36 / /named rw - zfs tank rw,x=volatile,nobarriers\n"
    "34 21 8:1 /var/tmp/systemd-private-0f-shoald.service-Ab/tmp /var/tmp rw - ext4 /dev/sda1 rw\n"
    "35 21 0:37 /systemd-private-0f-shoald.service-Cd/tmp /tmp rw - tmpfs tmpfs rw\n"
    "36 34 8:5 / /var/tmp/disk rw - ext4 /dev/sde rw\n"
    "37 21 0:38 / /fuse rw - fuse.sshfs host:/ rw\n"
    "38 21 0:39 / /nfs rw - nfs4 host:/ rw\n"
    "39 21 0:40 / /shared rw - virtiofs share rw\n"
    "40 21 0:41 / /future rw - ext ext4 rw\n"
    "a line of another kind\n";

static struct mount_results judge(const char *path, int64_t id, bool in_image)
{
    return mounts_judge(table, (struct mount_query){path, id, in_image});
}

static void test_a_mount_is_judged_alike_by_its_id_and_by_its_path(void **)
{
    static const struct {
        const char *path;
        int64_t id;
        const char *loss, *option; /* NULL: the check does not fail */
    } cases[] = {
        {"/var/lib/shoal", 21, NULL, NULL},
        {"/database", 21, NULL, NULL},
        {"/dev/shm/a", 20, "tmpfs", NULL},
        {"/data", 22, "ramfs", NULL},
        {"/data/disk/store", 23, NULL, NULL},
        {"/layer/a", 24, "container", NULL},
        {"/rootless/a", 25, "container", NULL},
        {"/pod/a", 26, "emptyDir", NULL},
        {"/claim/a", 27, NULL, NULL},
        {"/zram/a", 28, "zram", NULL},
        {"/with blank/a", 29, "tmpfs", NULL},
        {"/covered/a", 31, NULL, "nobarrier"},
        {"/volatile/a", 32, "container", "with volatile"},
        {"/named/a", 33, NULL, NULL},
        {"/var/tmp/a", 34, "private /var/tmp", NULL},
        {"/tmp/a", 35, "when the service stops", NULL}, /* which is sooner than a reboot */
        {"/var/tmp/disk/a", 36, NULL, NULL},
    };

    for (unsigned i = 0; i < 2 * ARRAY_SIZE(cases); i++) {
        const char *loss = cases[i / 2].loss, *option = cases[i / 2].option;
        const struct mount_results results =
            judge(cases[i / 2].path, i % 2 ? cases[i / 2].id : -1, false);

        assert_int_equal(results.lasting.outcome, loss ? CHECK_FAILED : CHECK_PASSED);
        assert_non_null(strstr(results.lasting.text, loss ? loss : ""));
        assert_int_equal(results.barriers.outcome == CHECK_FAILED, option != NULL);
        assert_non_null(strstr(results.barriers.text, option ? option : ""));
    }
}

static void test_syncs_are_known_to_work_only_on_local_disks(void **)
{
    static const char *const local[] = {"/var/lib/shoal", "/data/disk", "/claim", "/pod"};
    static const char *const others[] = {"/fuse",  "/nfs",  "/shared",  "/named",   "/future",
                                         "/layer", "/zram", "/dev/shm", "/rootless"};

    for (unsigned i = 0; i < ARRAY_SIZE(local); i++)
        assert_int_equal(judge(local[i], -1, false).barriers.outcome, CHECK_PASSED);
    for (unsigned i = 0; i < ARRAY_SIZE(others); i++)
        assert_int_equal(judge(others[i], -1, false).barriers.outcome, CHECK_UNSEEN);
    assert_non_null(strstr(judge("/nfs", -1, false).barriers.text, "nfs4"));
}

static void test_the_root_of_the_image_is_a_layer_whatever_its_type(void **)
{
    assert_int_equal(judge("/var/lib/shoal", 21, true).lasting.outcome, CHECK_FAILED);
    assert_int_equal(judge("/claim/a", 27, true).lasting.outcome, CHECK_PASSED);
}

static void test_a_mount_that_is_not_listed_does_not_pass(void **)
{
    const struct mount_results all[] = {judge("/var/lib/shoal", 99, false),
                                        mounts_judge("", (struct mount_query){"/a", -1, false})};

    for (unsigned i = 0; i < ARRAY_SIZE(all); i++) {
        assert_int_equal(all[i].lasting.outcome, CHECK_UNSEEN);
        assert_int_equal(all[i].barriers.outcome, CHECK_UNSEEN);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_mount_is_judged_alike_by_its_id_and_by_its_path),
        cmocka_unit_test(test_syncs_are_known_to_work_only_on_local_disks),
        cmocka_unit_test(test_the_root_of_the_image_is_a_layer_whatever_its_type),
        cmocka_unit_test(test_a_mount_that_is_not_listed_does_not_pass),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
