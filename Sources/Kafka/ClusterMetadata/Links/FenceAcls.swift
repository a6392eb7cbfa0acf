import Security

/// The ACLs by which a cut-over blocks producers from a topic of the source.
///
/// An operator may set the same denial to freeze a topic. A denial belongs to a cut-over only if it
/// has the mark; then no link copies it, and commands may delete it.
package struct FenceAcls: Sendable {
    /// Denying this principal anything changes nothing, since everybody is denied the same.
    private static let marker = Principal(user: "chronik-cut-over")

    package let denial: AclBinding
    package let mark: AclBinding

    package init(topic: String) {
        denial = AclBinding(.deny, Principal(user: AclBinding.wildcard), .write, on: .topic, topic)
        mark = AclBinding(.deny, Self.marker, .write, on: .topic, topic)
    }

    /// The given ACLs that a cut-over has set: the marks, and the denials that have a mark.
    package static func among(_ acls: [AclBinding]) -> Set<AclBinding> {
        let marks = acls.filter {
            $0.principal == marker && $0 == Self(topic: $0.resourceName).mark
        }
        let denials = Set(marks.map { Self(topic: $0.resourceName).denial })
        return denials.intersection(acls).union(marks)
    }
}
