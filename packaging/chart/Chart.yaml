# SPDX-License-Identifier: MIT
apiVersion: v2
name: raftfs
description: ReadWriteMany volumes for small files, replicated on every host
type: application
version: 0.10.0
appVersion: 0.10.0
kubeVersion: ">=1.29.0-0" # for init containers that keep running
keywords: [csi, storage, filesystem, raft]
