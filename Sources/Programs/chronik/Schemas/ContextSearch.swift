import Arguments
import HTTP
import Platform
import SchemaRegistry
import Schemas

/// Finds the context of a schema that is named without one, by the routes of any registry.
struct ContextSearch {
    private typealias Place = (context: String, id: Int32)

    static let kind = ValueKind<String>("CONTEXT", expected: "a context, such as .plant") {
        $0.isEmpty ? nil : context(spelled: $0)
    }

    let registry: RegistryClient

    /// Parses `plant`, `.plant` or `:.plant:`.
    private static func context(spelled text: String) -> String? {
        let parts = text.split(separator: ":")
        guard parts.count <= 1 else { return nil }
        let name = parts.first.map(String.init) ?? ""
        return name.hasPrefix(".") ? name : "." + name
    }

    /// The context of a record's schema; `nil` if there is no choice.
    ///
    /// `subject` is that of the record's topic.
    func context(of identifier: SchemaIdentifier, for subject: String) async throws -> String? {
        let places: [Place] =
            switch identifier {
            case .guid(let guid): try await self.places(of: guid)
            case .id(let id):
                try await list(["contexts"]).compactMap(\.stringValue).map { ($0, id) }
            }
        guard Set(places.map(\.context)).count > 1 else { return nil }
        var candidates: [IDCandidate] = []
        for place in places {
            if let found = try await candidate(at: place) { candidates.append(found) }
        }
        do {
            return try IDCandidate.context(among: candidates, for: subject)
        } catch {
            // Only the references of a GUID can differ between contexts.
            guard case .guid = identifier,
                try await registry.schema(.identifier(identifier)).references.isEmpty
            else { throw error }
            return nil
        }
    }

    /// The contexts that have a GUID; empty if the registry does not report them.
    func contexts(of guid: SchemaGUID) async throws -> [String] {
        try await places(of: guid).map(\.context).distinct
    }

    private func places(of guid: SchemaGUID) async throws -> [Place] {
        try await list(["schemas", "guids", "\(guid)", "ids"]).compactMap { place in
            guard let context = Self.context(spelled: place["context"]?.stringValue ?? ""),
                let id = place["id"]?.int32Value
            else { return nil }
            return (context, id)
        }
    }

    private func candidate(at place: Place) async throws -> IDCandidate? {
        let name = SchemaName(.id(place.id), in: place.context)
        do {
            let query = name.query.merging(["deleted": "true"]) { $1 }
            guard let holders = try await registry.find(name.path + ["versions"], query: query)
            else { return nil }
            let schema = try await registry.schema(name)
            return IDCandidate(
                context: place.context,
                subjects: (holders.arrayValue ?? []).compactMap { $0["subject"]?.stringValue }
                    .map { QualifiedSubject($0).name },
                text: schema.references.isEmpty ? schema.text : nil
            )
        } catch let refusal as RegistryClient.Refusal where refusal.status == 403 {
            return IDCandidate(context: place.context, subjects: [], text: nil)
        }
    }

    /// Empty if the registry responds, but lacks the route.
    private func list(_ path: [String]) async throws -> [JSONValue] {
        do {
            return try await registry.send(.get, path).arrayValue ?? []
        } catch let refusal as RegistryClient.Refusal where (400..<500).contains(refusal.status) {
            return []
        } catch let error as CommandError where error.exitCode == .failure {
            return []
        }
    }
}
