/* SPDX-License-Identifier: MIT */
/* identity.c - what the driver says about itself, to the sidecars and to the kubelet. */
#include "base/report.h"
#include "csi.pb-c.h"
#include "csi/services.h"
#include "csi/volume.h"

/* CSI's numbers. 0 is none. ONE_POD is its SINGLE_NODE_MULTI_WRITER, for ReadWriteOncePod. */
enum { PLUGIN_CONTROLLER = 1, EXPANSION_ONLINE = 1 };
enum { CONTROLLER_CREATE_DELETE = 1, CONTROLLER_EXPAND = 9, CONTROLLER_ONE_POD = 13 };
enum { NODE_STATS = 2, NODE_ONE_POD = 5, NODE_MOUNT_GROUP = 6 };

static const char *driver_name, *node_name;
static bool applies_group;

void identity_set(const char *driver, const char *node, bool fs_group)
{
    driver_name = driver;
    node_name = node;
    applies_group = fs_group;
}

static void plugin_info(const void *request, struct reply *reply)
{
    Csi__PluginInfo info = CSI__PLUGIN_INFO__INIT;
    (void)request;
    info.name = (char *)driver_name;
    info.vendor_version = (char *)RAFTFS_VERSION;
    reply_pack(reply, &info.base);
}

static void node_info(const void *request, struct reply *reply)
{
    Csi__NodeInfo info = CSI__NODE_INFO__INIT;
    (void)request;
    info.node_id = (char *)node_name;
    reply_pack(reply, &info.base);
}

/* Never an error, on which the sidecars would exit: a restart of the driver would not help. */
static void probe(const void *request, struct reply *reply)
{
    Csi__ProbeResponse__Ready ready = CSI__PROBE_RESPONSE__READY__INIT;
    Csi__ProbeResponse response = CSI__PROBE_RESPONSE__INIT;
    (void)request;
    ready.value = volume_is_mounted();
    response.ready = &ready;
    reply_pack(reply, &response.base);
}

/* ---- Capabilities ---- */

/* Messages that follow each other are read as one, with their lists joined. */
static void add_feature(struct reply *reply, int service, int expansion)
{
    Csi__Features__Kind kind = CSI__FEATURES__KIND__INIT;
    Csi__Features__Feature feature = CSI__FEATURES__FEATURE__INIT, *list = &feature;
    Csi__Features features = CSI__FEATURES__INIT;
    kind.type = service ? service : expansion;
    *(service ? &feature.service : &feature.expansion) = &kind;
    features.features = &list;
    features.n_features = 1;
    reply_pack(reply, &features.base);
}

static void plugin_features(const void *request, struct reply *reply)
{
    (void)request;
    add_feature(reply, PLUGIN_CONTROLLER, 0);
    add_feature(reply, 0, EXPANSION_ONLINE);
}

static void controller_features(const void *request, struct reply *reply)
{
    (void)request;
    add_feature(reply, CONTROLLER_CREATE_DELETE, 0);
    add_feature(reply, CONTROLLER_EXPAND, 0);
    add_feature(reply, CONTROLLER_ONE_POD, 0);
}

static void node_features(const void *request, struct reply *reply)
{
    (void)request;
    add_feature(reply, NODE_STATS, 0);
    add_feature(reply, NODE_ONE_POD, 0);
    if (applies_group) /* only then does the kubelet send one */
        add_feature(reply, NODE_MOUNT_GROUP, 0);
}

/* ---- The kubelet's registration ---- */

static void registration(const void *request, struct reply *reply)
{
    Csi__Registration info = CSI__REGISTRATION__INIT;
    char *version = (char *)"1.0.0";
    (void)request;
    info.type = (char *)"CSIPlugin";
    info.name = (char *)driver_name;
    info.supported_versions = &version;
    info.n_supported_versions = 1;
    reply_pack(reply, &info.base);
}

static void registration_status(const void *request, struct reply *reply)
{
    const Csi__RegistrationStatus *status = request;
    (void)reply;
    if (status->registered)
        report_info("registered with the kubelet as %s", driver_name);
    else
        report_error("the kubelet refused to register %s: %s", driver_name, status->error);
}

struct method identity_methods[] = {
    {"/csi.v1.Identity/GetPluginInfo", &csi__empty__descriptor, plugin_info, 0},
    {"/csi.v1.Identity/GetPluginCapabilities", &csi__empty__descriptor, plugin_features, 0},
    {"/csi.v1.Identity/Probe", &csi__empty__descriptor, probe, 0},
    {"/csi.v1.Controller/ControllerGetCapabilities", &csi__empty__descriptor, controller_features,
     0},
    {"/csi.v1.Node/NodeGetCapabilities", &csi__empty__descriptor, node_features, 0},
    {"/csi.v1.Node/NodeGetInfo", &csi__empty__descriptor, node_info, 0},
    {"/pluginregistration.Registration/GetInfo", &csi__empty__descriptor, registration, 0},
    {"/pluginregistration.Registration/NotifyRegistrationStatus",
     &csi__registration_status__descriptor, registration_status, 0},
    {0}};
