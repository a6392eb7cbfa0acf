import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Security
import TestSupport
import Testing

struct DeadLetterAccessTests {
    @Test func `every node learns who named a dead-letter topic, whichever node was asked`() throws
    {
        let secured = try AuthorizedCluster(3, seed: 86)
        try secured.cluster.eventually("level 4") {
            secured.cluster.up.allSatisfy { $0.image.featureLevel >= .level4 }
        }
        try secured.setAcls([
            .alice(may: .alterConfigs, .group, "*"), .alice(may: .write, .topic, "dlq.g"),
        ])
        for node: NodeID in [1, 2, 3] {
            var request = IncrementalAlterConfigsRequest()
            request.resources = [.init()]
            (request.resources[0].resourceType, request.resources[0].resourceName) = (
                32, "g\(node)"
            )
            request.resources[0].configs = [.init()]
            request.resources[0].configs[0].name = "errors.deadletterqueue.topic.name"
            request.resources[0].configs[0].value = "dlq.g"
            let client = try secured.connect(to: node)
            try expectEqual(secured.ask(request, version: 1, over: client).errors, [])
            try secured.cluster.eventually("the author") {
                secured.cluster.up.allSatisfy {
                    DeadLetterSettings($0.image).authors(of: "g\(node)")?.map(\.principal)
                        == [AuthorizedCluster.alice]
                }
            }
        }
        let audited = AuditEvent.Details.changed(
            request: "\(APIKey.incrementalAlterConfigs)",
            resource: "group:g3",
            detail: "dead letters to dlq.g with headers, and copies of expired jobs; the group has"
                + " no topics yet"
        )
        #expect(secured.events.contains(audited))
    }
}
