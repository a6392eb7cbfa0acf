import ClusterMetadata
import KafkaProtocol
import Security

/// The part of a broker's change that concerns key and trust stores, which that broker keeps itself.
struct StoreChanges {
    private let stores: any DynamicStores
    private let values: [ListenerStoreKey: String?]

    /// Takes those keys out of `alterations`, so that no secret goes to another node.
    ///
    /// `nil` if no store changes.
    init?(
        takingFrom alterations: inout [MetadataCommand.ConfigAlteration],
        of resource: ConfigResource,
        otherKeys: ConfigChanges.OtherKeys,
        stores: (any DynamicStores)?,
        on nodeID: NodeID,
        at level: FeatureLevel
    ) throws(MetadataError) {
        switch resource {
        case .broker, .allBrokers: break
        case .topic, .group, .loggers, .clientMetrics: return nil
        }
        var values: [ListenerStoreKey: String?] = [:]
        for alteration in alterations {
            if StoreKey(rawValue: alteration.key) != nil, alteration.change != .delete {
                throw .init(.invalidRequest, "set listener.name.NAME.\(alteration.key) instead")
            }
            guard let key = ListenerStoreKey(alteration.key) else { continue }
            switch alteration.change {
            case .set(let value): values[key] = value
            case .delete: values.updateValue(nil, forKey: key)
            case .append, .subtract:
                throw .init(.invalidConfig, "\(key.key.rawValue) is not a list; use SET")
            }
        }
        alterations.removeAll { ListenerStoreKey($0.key) != nil }
        guard case .broker(nodeID) = resource else {
            if values.isEmpty { return nil }
            throw .init(
                .invalidRequest,
                "key and trust stores are changed for one broker, by a request to that broker"
            )
        }
        let setsAny = values.values.contains { $0 != nil }
        guard let stores else {
            guard setsAny else { return nil }
            throw .init(.invalidRequest, "no listener of this broker uses TLS")
        }
        guard level >= .level3 || !setsAny else {
            throw .init(.invalidRequest, "changing a store", needs: .level3, at: level)
        }
        for key in stores.described.keys where otherKeys == .deleted && values[key] == nil {
            values.updateValue(nil, forKey: key)
        }
        if values.isEmpty { return nil }
        self.stores = stores
        self.values = values
    }

    func apply(validateOnly: Bool) async throws(MetadataError) {
        do {
            try await stores.alter(values, validateOnly: validateOnly)
        } catch {
            throw .init(.invalidRequest, "\(error)")
        }
    }
}
