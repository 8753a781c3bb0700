apiVersion: v2
name: synod
description: The node and the gateway of one organisation in a Synod network
type: application
version: 0.4.0
appVersion: 0.4.0
kubeVersion: ">=1.27.0-0"
