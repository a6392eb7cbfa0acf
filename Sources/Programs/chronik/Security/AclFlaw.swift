import ClusterMetadata
import Glibc
import HTTP
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Security

/// A part of an ACL that the brokers accept, as Kafka does, but that does not match what was meant.
struct AclFlaw: Hashable {
    /// Whether no request can ever match; otherwise only one with that very name does.
    let matchesNothing: Bool
    let message: String
    let remedy: String

    static func all(in acls: [AclBinding]) -> [AclFlaw] {
        let found: [AclFlaw?] = acls.flatMap {
            [principal($0.principal), resource($0), host($0.host)]
        }
        return found.compactMap { $0 }.distinct
    }

    /// The flaws of the ACLs for groups, which depend on the cluster's settings.
    static func ofGroups(in acls: [AclBinding], at cluster: ClusterClient) async -> [AclFlaw] {
        let named = acls.filter(\.principal.isGroup)
        guard !named.isEmpty else { return [] }
        guard await lacksGroupsClaim(cluster) else {
            let denied = named.filter { $0.permission == .deny }.map(\.principal).distinct
            if !denied.isEmpty, await isBelowLevel6(cluster) {
                return denied.map {
                    AclFlaw(
                        matchesNothing: true,
                        message: "below feature level 6, nodes may not know who is '\($0)'",
                        remedy: "finish the upgrade first; see `chronik cluster upgrade`"
                    )
                }
            }
            return denied.map {
                AclFlaw(
                    matchesNothing: false,
                    message: "a denial for '\($0)' \(AclBinding.limitOfGroupDenials)",
                    remedy: "if members have those, deny them by name too"
                )
            }
        }
        return named.map(\.principal).distinct.map {
            AclFlaw(
                matchesNothing: true,
                message: "no client is '\($0)'",
                remedy: "set \(groupsKey) on the nodes, or write User:NAME"
            )
        }
    }

    private static let groupsKey = "sasl.oauthbearer.groups.claim.name"

    private static func isBelowLevel6(_ cluster: ClusterClient) async -> Bool {
        var request = ApiVersionsRequest()
        (request.clientSoftwareName, request.clientSoftwareVersion) = ("chronik", "unknown")
        let features = try? await cluster.sendOnce(request, to: .any).finalizedFeatures
        return (features ?? []).contains {
            $0.name == FeatureLevel.featureName && $0.maxVersionLevel < FeatureLevel.level6.rawValue
        }
    }

    /// False if the caller may not read the brokers' configuration.
    private static func lacksGroupsClaim(_ cluster: ClusterClient) async -> Bool {
        guard let node = cluster.routes.brokers.keys.min() else { return false }
        let request = DescribeConfigsRequest(.broker, ["\(node)"])
        guard let result = try? await cluster.sendOnce(request, to: .broker(node)).results.first,
            result.errorCode == 0
        else { return false }
        return !result.configs.contains {
            $0.name.hasSuffix(groupsKey) && $0.value?.isEmpty == false
        }
    }

    var warning: String { "\(message); \(remedy)" }

    private static func principal(_ principal: Principal) -> AclFlaw? {
        let name = principal.name
        guard principal.type == "User" || principal.isGroup, !name.isEmpty else {
            return AclFlaw(
                matchesNothing: true,
                message: "no client is '\(principal)'",
                remedy: "write User:NAME or Group:NAME, with a capital; there are no other types"
            )
        }
        if principal.isGroup { return nil }
        if name.uppercased() == Principal.anonymous.name && principal != .anonymous {
            return AclFlaw(
                matchesNothing: false,
                message: "'\(name)' matches only a user of that name",
                remedy: "a client without a login is ANONYMOUS"
            )
        }
        // A certificate's subject has commas, and may have a star.
        guard name != AclBinding.wildcard, !name.contains("="), looksLikeSeveral(name) else {
            return nil
        }
        return AclFlaw(
            matchesNothing: false,
            message: "'\(name)' matches only a user of that very name",
            remedy: "repeat --principal for several, or give * alone for all"
        )
    }

    private static func resource(_ acl: AclBinding) -> AclFlaw? {
        let (name, kind) = (acl.resourceName, acl.resourceType.word)
        if name == AclBinding.wildcard && acl.pattern == .literal { return nil }
        let isImpossible =
            acl.resourceType == .topic && (!name.isAlphanumeric(or: "._-") || name.utf8.count > 249)
        guard isImpossible || looksLikeSeveral(name) else { return nil }
        let subject = (acl.pattern == .prefixed ? "the prefix " : "") + "'\(name)'"
        return AclFlaw(
            matchesNothing: isImpossible,
            message: isImpossible
                ? "\(subject) can match no topic" : "\(subject) is matched letter for letter",
            remedy:
                "repeat --\(kind) for several, use --prefix without a *, or give * alone for all"
        )
    }

    private static func host(_ host: String) -> AclFlaw? {
        let bare = String(host.drop { $0 == "[" }.prefix { $0 != "]" && $0 != "%" })
        var address: (UInt64, UInt64) = (0, 0)
        let isAddress =
            inet_pton(AF_INET, host, &address) == 1 || inet_pton(AF_INET6, bare, &address) == 1
        if host == AclBinding.wildcard || (isAddress && address != (0, 0)) { return nil }
        return AclFlaw(
            matchesNothing: true,
            message: "no client has the address '\(host)'",
            remedy: "give one IP address per --host, or * for all; names and networks do not match"
        )
    }

    private static func looksLikeSeveral(_ name: String) -> Bool {
        name.contains { ",;*?|".contains($0) } || name.first?.isWhitespace == true
            || name.last?.isWhitespace == true
    }
}
