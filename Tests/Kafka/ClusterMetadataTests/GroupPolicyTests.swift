import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import ClusterMetadata

struct GroupPolicyTests {
    private var policy = NodePolicy()

    init() { policy.wanted.protections = [.acls, .groups] }

    @Test func `a node declares that it reads groups only from level 6 on`() {
        expectEqual(policy.limited(to: .level5).wanted.protections, [.acls])
        expectEqual(policy.limited(to: .level6), policy)
    }

    @Test func `reading groups never becomes the cluster's policy`() {
        var image = MetadataImage()
        image.replay(.featureLevel(.level6))
        for node: NodeID in [1, 2, 3] {
            image.replay(.broker(id: node, host: "node", port: 9092, rack: nil))
            image.replay(.policy(.node(node, policy)))
        }
        expectEqual(ClusterPolicy.due(members: 3, in: image).protections, [.acls])
    }
}
