import ClusterMetadata
import NodeCore
import Platform
import Security
import ServerDefaults

/// An operator's mistake in the security settings of one node.
///
/// The node keeps its SASL listener, so that the users go on checking it against the ACLs.
enum UnequalSettings: CaseIterable {
    case aclsForgotten, aclsTurnedOff, extraSuperUser, everyoneAllowed

    /// Gives a node a mistake for its next starts, and ends its process; returns what happened.
    static func begin(in world: ClusterWorld, _ generator: inout ClusterGenerator) -> String? {
        // Always the same node: the settings of a majority are the cluster's.
        let node = world.victim
        guard world.nodes.count > 2, node.isUp, node.image.policies.cluster.has(.acls) else {
            return nil
        }
        let mistake = allCases[generator.below(allCases.count)]
        node.unequalSettings = mistake
        node.kill()
        node.start()
        return "node \(node.id) restarts with \(mistake)"
    }

    /// Corrects the settings; the node is started again like any that is down.
    static func end(in world: ClusterWorld) {
        for node in world.nodes where node.unequalSettings != nil {
            node.unequalSettings = nil
            if node.isRunning { node.kill() }
        }
    }

    func apply(to settings: inout BrokerSettings) {
        switch self {
        case .aclsForgotten: settings.authorization = AuthorizationOptions()
        case .aclsTurnedOff:
            settings.authorization.isEnabled = false
            settings.waivedProtections = [.acls]
        case .extraSuperUser:
            settings.authorization.superUsers.append(Principal(user: Account.mallory.name))
        case .everyoneAllowed: settings.authorization.allowsEveryoneWithoutAcls = true
        }
    }
}
