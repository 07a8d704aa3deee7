-- Describes the table $1 and its place in the publication $2, as the JSON of a `CatalogTable`.
WITH RECURSIVE tree (oid, attached) AS (
    SELECT to_regclass($1)::oid, ''
    UNION ALL
    SELECT inhrelid, attached || ' ' || i.xmin FROM pg_inherits i JOIN tree ON inhparent = tree.oid
), relations AS (
    SELECT c.*, attached, nspname, format('%I.%I', nspname, relname) AS name
    FROM tree JOIN pg_class c USING (oid) JOIN pg_namespace n ON n.oid = relnamespace
), publication AS (
    -- The view pg_publication_tables would lock every table that is published.
    SELECT oid, puballtables, pubviaroot FROM pg_publication WHERE pubname = $2
), entries AS MATERIALIZED (
    -- The tables and schemas that the publication lists. Version 14 has no catalogue of the latter.
    SELECT objid AS entry, listed.refobjid AS target
    FROM pg_depend own JOIN pg_depend listed USING (classid, objid) JOIN pg_publication p ON p.oid = own.refobjid
    WHERE pubname = $2 AND own.refclassid = 'pg_publication'::regclass AND listed.refobjsubid = 0
), leaves AS (
    SELECT r.oid::int8, name, attached, relfilenode::int8 AS file, relpages AS pages,
        greatest(reltuples::int8, pg_stat_get_live_tuples(r.oid)) AS rows,
        has_table_privilege(r.oid, 'SELECT') AS is_readable,
        relkind = 'r' AND relpersistence = 'p' AS is_logged,
        CASE WHEN r.oid IN (SELECT target FROM entries) THEN 0
            ELSE coalesce(nullif(reltoastrelid, 0), relfilenode)::int8 END AS logging,
        listings::text,
        ARRAY(
            SELECT attname FROM pg_attribute
            WHERE attrelid = r.oid AND attnum > 0 AND (relreplident = 'f' OR EXISTS (
                SELECT FROM pg_index
                WHERE indrelid = r.oid AND indisvalid AND indimmediate AND attnum = ANY (indkey[:indnkeyatts - 1])
                    AND CASE relreplident WHEN 'd' THEN indisprimary WHEN 'i' THEN indisreplident END
            ))
        ) AS identity,
        -- A publication of all tables lists only its exceptions. Row filters and lists of columns came with version 15.
        coalesce(puballtables = (listings = '{}'), false) AND own ->> 'prqual' IS NULL
            AND NOT (pubviaroot AND relispartition AND (own IS NULL OR cardinality(listings) > 1)) AS is_published,
        (
            SELECT array_agg(attname) FROM pg_attribute
            WHERE attrelid = r.oid AND attnum::text IN (SELECT (regexp_matches(own ->> 'prattrs', '[0-9]+', 'g'))[1])
        ) AS published_columns
    FROM relations r LEFT JOIN publication ON true, LATERAL (
        SELECT (
            SELECT to_jsonb(it) FROM pg_publication_rel it WHERE prpubid = publication.oid AND prrelid = r.oid
        ) AS own, ARRAY(
            SELECT concat(e.entry, ' ', CASE WHEN target = home.refobjid THEN home.xmin END)
            FROM (
                -- The offset keeps the planner from reading all tables of the schema for each leaf.
                SELECT xmin, * FROM pg_depend WHERE classid = 'pg_class'::regclass
                    AND objid = ANY (r.oid || ARRAY(SELECT relid::oid FROM pg_partition_ancestors(r.oid))) OFFSET 0
            ) home JOIN entries e ON target IN (home.objid, home.refobjid)
            WHERE refclassid = 'pg_namespace'::regclass
            ORDER BY 1
        ) AS listings OFFSET 0
    ) listed WHERE relkind <> 'p'
), columns AS (
    SELECT attname AS name, attnum AS number, a.xmin::text AS version, format_type(atttypid, atttypmod) AS sql_type,
        attnotnull AS is_required, attgenerated <> '' AS is_generated, e.oid IS NOT NULL AS is_array,
        coalesce(e.typoutput, t.typoutput)::text AS output,
        ARRAY(
            WITH RECURSIVE parts (part, path) AS (
                SELECT a.atttypid, ''
                UNION ALL
                SELECT child, path || step FROM parts JOIN pg_type whole ON whole.oid = part, LATERAL (
                    SELECT whole.typbasetype, '' UNION ALL SELECT whole.typelem, '[]' UNION ALL
                    SELECT f.atttypid, '.' || f.attnum FROM pg_attribute f
                    WHERE f.attrelid = whole.typrelid AND f.attnum > 0
                ) children (child, step) WHERE child <> 0
            )
            SELECT DISTINCT path
                || (SELECT replace(typoutput::text, 'varchar', 'text') FROM pg_type WHERE oid = part)
                || ARRAY(SELECT enumlabel FROM pg_enum WHERE enumtypid = part ORDER BY oid)::text
            FROM parts ORDER BY 1
        )::text AS spelling
    FROM pg_attribute a JOIN pg_type t ON t.oid = atttypid
        JOIN pg_type b ON b.oid = coalesce(nullif(t.typbasetype, 0), t.oid)
        LEFT JOIN pg_type e ON e.oid = b.typelem AND e.typarray = b.oid AND e.typdelim = ','
    WHERE attrelid = to_regclass($1) AND attnum > 0 AND NOT attisdropped
), keys AS (
    SELECT indisprimary AS is_primary, ARRAY(
        SELECT name FROM columns WHERE number = ANY (indkey[:indnkeyatts - 1])
    ) AS columns, coalesce(
        (SELECT min(oid) FROM pg_constraint WHERE conrelid = indrelid AND conindid = indexrelid), indexrelid
    )::int8 AS oid
    FROM pg_index
    WHERE indrelid = to_regclass($1) AND indisunique AND indisvalid AND indimmediate
        AND indpred IS NULL AND indexprs IS NULL
)
SELECT json_build_object(
    'oid', r.oid::int8,
    'name', name,
    'is_partitioned', relkind = 'p',
    'may_publish', pg_has_role(relowner, 'USAGE') AND has_database_privilege(current_database(), 'CREATE'),
    'unreadable', CASE WHEN NOT has_table_privilege(r.oid, 'SELECT') THEN name END,
    'hides_rows', EXISTS (SELECT FROM tree WHERE row_security_active(oid)),
    'server_version', current_setting('server_version_num')::int,
    'publication', (
        SELECT p.xmin::text
        FROM pg_publication p WHERE pubname = $2 AND pubinsert AND pubupdate AND pubdelete AND pubtruncate
    ),
    'leaves', ARRAY(SELECT to_json(it) FROM leaves it ORDER BY oid),
    'columns', ARRAY(SELECT to_json(it) FROM columns it ORDER BY number),
    'keys', ARRAY(SELECT to_json(it) FROM keys it ORDER BY is_primary DESC)
)::text
FROM relations r WHERE attached = ''
