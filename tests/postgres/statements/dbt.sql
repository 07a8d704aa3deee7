-- What dbt-postgres 1.11 sends to build examples/dbt twice. A line is a message, a paragraph a connection.

BEGIN
select distinct nspname from pg_namespace

BEGIN
create schema if not exists "rentals"
COMMIT

BEGIN
select 'shoal' as database, tablename as name, schemaname as schema, 'table' as type from pg_tables where schemaname ilike 'rentals' union all select 'shoal' as database, viewname as name, schemaname as schema, 'view' as type from pg_views where schemaname ilike 'rentals' union all select 'shoal' as database, matviewname as name, schemaname as schema, 'materialized_view' as type from pg_matviews where schemaname ilike 'rentals' union all select distinct 'shoal' as database, proname as name, ns.nspname as schema, 'function' as type from pg_proc join pg_namespace as ns on pronamespace = ns.oid where ns.nspname ilike 'rentals'
ROLLBACK

BEGIN
select distinct dependent_namespace.nspname as dependent_schema, dependent_class.relname as dependent_name, referenced_namespace.nspname as referenced_schema, referenced_class.relname as referenced_name from pg_class as dependent_class join pg_namespace as dependent_namespace on dependent_namespace.oid = dependent_class.relnamespace join pg_depend as dependent_depend on dependent_depend.refobjid = dependent_class.oid and dependent_depend.classid = 'pg_rewrite'::regclass and dependent_depend.refclassid = 'pg_class'::regclass and dependent_depend.deptype = 'i' join pg_depend as joining_depend on joining_depend.objid = dependent_depend.objid and joining_depend.classid = 'pg_rewrite'::regclass and joining_depend.refclassid = 'pg_class'::regclass and joining_depend.refobjid != dependent_depend.refobjid join pg_class as referenced_class on referenced_class.oid = joining_depend.refobjid join pg_namespace as referenced_namespace on referenced_namespace.oid = referenced_class.relnamespace and referenced_namespace.nspname != 'information_schema' and referenced_namespace.nspname not like 'pg\_%' order by dependent_schema, dependent_name, referenced_schema, referenced_name;
ROLLBACK
BEGIN
COMMIT

BEGIN
create table "shoal"."rentals"."ride_reports" ("ride_id" integer,"station_id" integer,"began_at" timestamp without time zone,"ended_at" timestamp without time zone,"fare" numeric(8, 2),"reported_on" date)
insert into "shoal"."rentals"."ride_reports" ("ride_id", "station_id", "began_at", "ended_at", "fare", "reported_on") values (1,1,'2026-05-01T07:58:00'::timestamp,'2026-05-01T08:20:30'::timestamp,'3.40','2026-05-01'::date),(2,2,'2026-05-01T09:05:00'::timestamp,'2026-05-01T09:12:00'::timestamp,'1.00','2026-05-01'::date),(3,1,'2026-05-01T17:40:00'::timestamp,'2026-05-01T19:02:10'::timestamp,'12.35','2026-05-01'::date),(4,2,'2026-05-02T10:00:00'::timestamp,'2026-05-02T10:45:00'::timestamp,'6.75','2026-05-02'::date),(5,1,'2026-05-02T23:50:00'::timestamp,NULL,NULL,'2026-05-02'::date),(5,1,'2026-05-02T23:50:00'::timestamp,'2026-05-03T00:25:00'::timestamp,'5.25','2026-05-03'::date),(3,1,'2026-05-01T17:40:00'::timestamp,'2026-05-01T18:02:10'::timestamp,'3.35','2026-05-03'::date),(6,4,'2026-05-03T08:30:00'::timestamp,'2026-05-03T08:41:00'::timestamp,'1.65','2026-05-03'::date),(7,2,'2026-05-03T14:10:00'::timestamp,'2026-05-03T15:00:00'::timestamp,'7.50','2026-05-03'::date)
COMMIT

BEGIN
create table "shoal"."rentals"."station_changes" ("station_id" integer,"name" text,"docks" integer,"is_open" boolean,"changed_at" timestamp without time zone)
insert into "shoal"."rentals"."station_changes" ("station_id", "name", "docks", "is_open", "changed_at") values (1,'Harbour',12,true,'2026-04-01T08:00:00'::timestamp),(2,'St. Mary''s',8,true,'2026-04-01T08:00:00'::timestamp),(3,'Zoo',20,false,'2026-04-15T12:30:00'::timestamp),(2,'St. Mary''s',14,true,'2026-05-03T06:00:00'::timestamp),(4,'Café Süd',6,true,'2026-05-03T07:15:00'::timestamp)
COMMIT

BEGIN
create view "shoal"."rentals"."stations__dbt_tmp" as ( select distinct on (station_id) * from "shoal"."rentals"."station_changes" where changed_at::date <= '2026-05-02' order by station_id, changed_at desc );
alter table "shoal"."rentals"."stations__dbt_tmp" rename to "stations"
comment on view "shoal"."rentals"."stations" is $dbt_comment_literal_block$Each station as it is today.$dbt_comment_literal_block$;
select column_name, data_type, character_maximum_length, numeric_precision, numeric_scale from "shoal".INFORMATION_SCHEMA.columns where table_name = 'stations' and table_schema = 'rentals' order by ordinal_position
select column_name, data_type, character_maximum_length, numeric_precision, numeric_scale from "shoal".INFORMATION_SCHEMA.columns where table_name = 'stations' and table_schema = 'rentals' order by ordinal_position
comment on column "shoal"."rentals"."stations".station_id is $dbt_comment_literal_block$The number on the station's sign.$dbt_comment_literal_block$;
COMMIT
drop view if exists "shoal"."rentals"."stations__dbt_backup" cascade

BEGIN
create view "shoal"."rentals"."reports__dbt_tmp" as ( select *, row_number() over (partition by ride_id order by reported_on desc) = 1 as is_latest from "shoal"."rentals"."ride_reports" where reported_on <= '2026-05-02' );
alter table "shoal"."rentals"."reports__dbt_tmp" rename to "reports"
COMMIT
drop view if exists "shoal"."rentals"."reports__dbt_backup" cascade

BEGIN
create table "shoal"."rentals"."rides" as ( select ride_id, station_id, began_at::date as day, extract(epoch from ended_at - began_at)::int / 60 as minutes, fare, reported_on from "shoal"."rentals"."reports" where is_latest );
comment on table "shoal"."rentals"."rides" is $dbt_comment_literal_block$The latest report of each ride.$dbt_comment_literal_block$;
select column_name, data_type, character_maximum_length, numeric_precision, numeric_scale from "shoal".INFORMATION_SCHEMA.columns where table_name = 'rides' and table_schema = 'rentals' order by ordinal_position
select column_name, data_type, character_maximum_length, numeric_precision, numeric_scale from "shoal".INFORMATION_SCHEMA.columns where table_name = 'rides' and table_schema = 'rentals' order by ordinal_position
comment on column "shoal"."rentals"."rides".ride_id is $dbt_comment_literal_block$$dbt_comment_literal_block$; comment on column "shoal"."rentals"."rides".station_id is $dbt_comment_literal_block$Where the ride began.$dbt_comment_literal_block$;
COMMIT

BEGIN
select count(*) as failures, count(*) != 0 as should_warn, count(*) != 0 as should_error from ( select station_id as unique_field, count(*) as n_records from "shoal"."rentals"."stations" where station_id is not null group by station_id having count(*) > 1 ) dbt_internal_test
ROLLBACK

BEGIN
select count(*) as failures, count(*) != 0 as should_warn, count(*) != 0 as should_error from ( select station_id from "shoal"."rentals"."stations" where station_id is null ) dbt_internal_test
ROLLBACK

BEGIN
select count(*) as failures, count(*) != 0 as should_warn, count(*) != 0 as should_error from ( with child as ( select station_id as from_field from "shoal"."rentals"."rides" where station_id is not null ), parent as ( select station_id as to_field from "shoal"."rentals"."stations" ) select from_field from child left join parent on child.from_field = parent.to_field where parent.to_field is null ) dbt_internal_test
ROLLBACK

BEGIN
select count(*) as failures, count(*) != 0 as should_warn, count(*) != 0 as should_error from ( select ride_id as unique_field, count(*) as n_records from "shoal"."rentals"."rides" where ride_id is not null group by ride_id having count(*) > 1 ) dbt_internal_test
ROLLBACK

BEGIN
create table "shoal"."rentals"."daily_revenue" as ( select day, count(*) as rides, sum(fare) as revenue, round(sum(fare) * 0.19, 2) as tax from "shoal"."rentals"."rides" group by day );
COMMIT

BEGIN
create table "shoal"."rentals"."station_ranking__dbt_tmp" as ( select s.name, count(r.ride_id) as rides, coalesce(sum(r.fare), 0) as revenue, rank() over (order by sum(r.fare) desc nulls last) as place from "shoal"."rentals"."stations" s left join "shoal"."rentals"."rides" r using (station_id) group by s.name );
alter table "shoal"."rentals"."station_ranking__dbt_tmp" rename to "station_ranking"
COMMIT
drop table if exists "shoal"."rentals"."station_ranking__dbt_backup" cascade

BEGIN
select * from ( select *, md5(coalesce(cast(station_id as varchar ), '') || '|' || coalesce(cast(changed_at as varchar ), '') ) as dbt_scd_id, changed_at as dbt_updated_at, changed_at as dbt_valid_from, coalesce(nullif(changed_at, changed_at), null) as dbt_valid_to from ( select * from "shoal"."rentals"."stations" ) sbq ) as __dbt_sbq where false limit 0
select * from ( select now()::timestamp without time zone as dbt_snapshot_time ) as __dbt_sbq where false limit 0
create table "shoal"."rentals"."station_history" as ( select *, md5(coalesce(cast(station_id as varchar ), '') || '|' || coalesce(cast(changed_at as varchar ), '') ) as dbt_scd_id, changed_at as dbt_updated_at, changed_at as dbt_valid_from, coalesce(nullif(changed_at, changed_at), null) as dbt_valid_to from ( select * from "shoal"."rentals"."stations" ) sbq );
COMMIT

BEGIN
select count(*) as failures, count(*) != 0 as should_warn, count(*) != 0 as should_error from ( select sum(revenue) from "shoal"."rentals"."daily_revenue" having sum(revenue) <> (select sum(revenue) from "shoal"."rentals"."station_ranking") ) dbt_internal_test
ROLLBACK

BEGIN
COMMIT

BEGIN
select distinct nspname from pg_namespace

BEGIN
select 'shoal' as database, tablename as name, schemaname as schema, 'table' as type from pg_tables where schemaname ilike 'rentals' union all select 'shoal' as database, viewname as name, schemaname as schema, 'view' as type from pg_views where schemaname ilike 'rentals' union all select 'shoal' as database, matviewname as name, schemaname as schema, 'materialized_view' as type from pg_matviews where schemaname ilike 'rentals' union all select distinct 'shoal' as database, proname as name, ns.nspname as schema, 'function' as type from pg_proc join pg_namespace as ns on pronamespace = ns.oid where ns.nspname ilike 'rentals'
ROLLBACK

BEGIN
select distinct dependent_namespace.nspname as dependent_schema, dependent_class.relname as dependent_name, referenced_namespace.nspname as referenced_schema, referenced_class.relname as referenced_name from pg_class as dependent_class join pg_namespace as dependent_namespace on dependent_namespace.oid = dependent_class.relnamespace join pg_depend as dependent_depend on dependent_depend.refobjid = dependent_class.oid and dependent_depend.classid = 'pg_rewrite'::regclass and dependent_depend.refclassid = 'pg_class'::regclass and dependent_depend.deptype = 'i' join pg_depend as joining_depend on joining_depend.objid = dependent_depend.objid and joining_depend.classid = 'pg_rewrite'::regclass and joining_depend.refclassid = 'pg_class'::regclass and joining_depend.refobjid != dependent_depend.refobjid join pg_class as referenced_class on referenced_class.oid = joining_depend.refobjid join pg_namespace as referenced_namespace on referenced_namespace.oid = referenced_class.relnamespace and referenced_namespace.nspname != 'information_schema' and referenced_namespace.nspname not like 'pg\_%' order by dependent_schema, dependent_name, referenced_schema, referenced_name;
ROLLBACK
BEGIN
COMMIT

BEGIN
truncate table "shoal"."rentals"."ride_reports"
insert into "shoal"."rentals"."ride_reports" ("ride_id", "station_id", "began_at", "ended_at", "fare", "reported_on") values (1,1,'2026-05-01T07:58:00'::timestamp,'2026-05-01T08:20:30'::timestamp,'3.40','2026-05-01'::date),(2,2,'2026-05-01T09:05:00'::timestamp,'2026-05-01T09:12:00'::timestamp,'1.00','2026-05-01'::date),(3,1,'2026-05-01T17:40:00'::timestamp,'2026-05-01T19:02:10'::timestamp,'12.35','2026-05-01'::date),(4,2,'2026-05-02T10:00:00'::timestamp,'2026-05-02T10:45:00'::timestamp,'6.75','2026-05-02'::date),(5,1,'2026-05-02T23:50:00'::timestamp,NULL,NULL,'2026-05-02'::date),(5,1,'2026-05-02T23:50:00'::timestamp,'2026-05-03T00:25:00'::timestamp,'5.25','2026-05-03'::date),(3,1,'2026-05-01T17:40:00'::timestamp,'2026-05-01T18:02:10'::timestamp,'3.35','2026-05-03'::date),(6,4,'2026-05-03T08:30:00'::timestamp,'2026-05-03T08:41:00'::timestamp,'1.65','2026-05-03'::date),(7,2,'2026-05-03T14:10:00'::timestamp,'2026-05-03T15:00:00'::timestamp,'7.50','2026-05-03'::date)
COMMIT

BEGIN
truncate table "shoal"."rentals"."station_changes"
insert into "shoal"."rentals"."station_changes" ("station_id", "name", "docks", "is_open", "changed_at") values (1,'Harbour',12,true,'2026-04-01T08:00:00'::timestamp),(2,'St. Mary''s',8,true,'2026-04-01T08:00:00'::timestamp),(3,'Zoo',20,false,'2026-04-15T12:30:00'::timestamp),(2,'St. Mary''s',14,true,'2026-05-03T06:00:00'::timestamp),(4,'Café Süd',6,true,'2026-05-03T07:15:00'::timestamp)
COMMIT

BEGIN
create view "shoal"."rentals"."reports__dbt_tmp" as ( select *, row_number() over (partition by ride_id order by reported_on desc) = 1 as is_latest from "shoal"."rentals"."ride_reports" where reported_on <= '2026-05-03' );
alter table "shoal"."rentals"."reports" rename to "reports__dbt_backup"
alter table "shoal"."rentals"."reports__dbt_tmp" rename to "reports"
COMMIT
drop view if exists "shoal"."rentals"."reports__dbt_backup" cascade

BEGIN
create view "shoal"."rentals"."stations__dbt_tmp" as ( select distinct on (station_id) * from "shoal"."rentals"."station_changes" where changed_at::date <= '2026-05-03' order by station_id, changed_at desc );
alter table "shoal"."rentals"."stations" rename to "stations__dbt_backup"
alter table "shoal"."rentals"."stations__dbt_tmp" rename to "stations"
comment on view "shoal"."rentals"."stations" is $dbt_comment_literal_block$Each station as it is today.$dbt_comment_literal_block$;
select column_name, data_type, character_maximum_length, numeric_precision, numeric_scale from "shoal".INFORMATION_SCHEMA.columns where table_name = 'stations' and table_schema = 'rentals' order by ordinal_position
select column_name, data_type, character_maximum_length, numeric_precision, numeric_scale from "shoal".INFORMATION_SCHEMA.columns where table_name = 'stations' and table_schema = 'rentals' order by ordinal_position
comment on column "shoal"."rentals"."stations".station_id is $dbt_comment_literal_block$The number on the station's sign.$dbt_comment_literal_block$;
COMMIT
drop view if exists "shoal"."rentals"."stations__dbt_backup" cascade

BEGIN
create temporary table "rides__dbt_tmp115734130574" as ( select ride_id, station_id, began_at::date as day, extract(epoch from ended_at - began_at)::int / 60 as minutes, fare, reported_on from "shoal"."rentals"."reports" where is_latest and reported_on > (select max(reported_on) from "shoal"."rentals"."rides") );
select column_name, data_type, character_maximum_length, numeric_precision, numeric_scale from INFORMATION_SCHEMA.columns where table_name = 'rides__dbt_tmp115734130574' order by ordinal_position
select column_name, data_type, character_maximum_length, numeric_precision, numeric_scale from "shoal".INFORMATION_SCHEMA.columns where table_name = 'rides' and table_schema = 'rentals' order by ordinal_position
select column_name, data_type, character_maximum_length, numeric_precision, numeric_scale from "shoal".INFORMATION_SCHEMA.columns where table_name = 'rides' and table_schema = 'rentals' order by ordinal_position
delete from "shoal"."rentals"."rides" as DBT_INTERNAL_DEST where (ride_id) in ( select distinct ride_id from "rides__dbt_tmp115734130574" as DBT_INTERNAL_SOURCE ); insert into "shoal"."rentals"."rides" ("ride_id", "station_id", "day", "minutes", "fare", "reported_on") ( select "ride_id", "station_id", "day", "minutes", "fare", "reported_on" from "rides__dbt_tmp115734130574" )
comment on table "shoal"."rentals"."rides" is $dbt_comment_literal_block$The latest report of each ride.$dbt_comment_literal_block$;
select column_name, data_type, character_maximum_length, numeric_precision, numeric_scale from "shoal".INFORMATION_SCHEMA.columns where table_name = 'rides' and table_schema = 'rentals' order by ordinal_position
select column_name, data_type, character_maximum_length, numeric_precision, numeric_scale from "shoal".INFORMATION_SCHEMA.columns where table_name = 'rides' and table_schema = 'rentals' order by ordinal_position
comment on column "shoal"."rentals"."rides".ride_id is $dbt_comment_literal_block$$dbt_comment_literal_block$; comment on column "shoal"."rentals"."rides".station_id is $dbt_comment_literal_block$Where the ride began.$dbt_comment_literal_block$;
COMMIT

BEGIN
select count(*) as failures, count(*) != 0 as should_warn, count(*) != 0 as should_error from ( select station_id from "shoal"."rentals"."stations" where station_id is null ) dbt_internal_test
ROLLBACK

BEGIN
select count(*) as failures, count(*) != 0 as should_warn, count(*) != 0 as should_error from ( select station_id as unique_field, count(*) as n_records from "shoal"."rentals"."stations" where station_id is not null group by station_id having count(*) > 1 ) dbt_internal_test
ROLLBACK

BEGIN
select column_name, data_type, character_maximum_length, numeric_precision, numeric_scale from "shoal".INFORMATION_SCHEMA.columns where table_name = 'station_history' and table_schema = 'rentals' order by ordinal_position
create temporary table "station_history__dbt_tmp115734795851" as ( with snapshot_query as ( select * from "shoal"."rentals"."stations" ), snapshotted_data as ( select *, station_id as dbt_unique_key from "shoal"."rentals"."station_history" where dbt_valid_to is null ), insertions_source_data as ( select *, station_id as dbt_unique_key , changed_at as dbt_updated_at, changed_at as dbt_valid_from, coalesce(nullif(changed_at, changed_at), null) as dbt_valid_to , md5(coalesce(cast(station_id as varchar ), '') || '|' || coalesce(cast(changed_at as varchar ), '') ) as dbt_scd_id from snapshot_query ), updates_source_data as ( select *, station_id as dbt_unique_key , changed_at as dbt_updated_at, changed_at as dbt_valid_from, changed_at as dbt_valid_to from snapshot_query ), insertions as ( select 'insert' as dbt_change_type, source_data.* from insertions_source_data as source_data left outer join snapshotted_data on snapshotted_data.dbt_unique_key = source_data.dbt_unique_key where snapshotted_data.dbt_unique_key is null or ( snapshotted_data.dbt_unique_key is not null and ( (snapshotted_data.dbt_valid_from < source_data.changed_at) ) ) ), updates as ( select 'update' as dbt_change_type, source_data.*, snapshotted_data.dbt_scd_id from updates_source_data as source_data join snapshotted_data on snapshotted_data.dbt_unique_key = source_data.dbt_unique_key where ( (snapshotted_data.dbt_valid_from < source_data.changed_at) ) ) select * from insertions union all select * from updates );
select column_name, data_type, character_maximum_length, numeric_precision, numeric_scale from INFORMATION_SCHEMA.columns where table_name = 'station_history__dbt_tmp115734795851' order by ordinal_position
select column_name, data_type, character_maximum_length, numeric_precision, numeric_scale from "shoal".INFORMATION_SCHEMA.columns where table_name = 'station_history' and table_schema = 'rentals' order by ordinal_position
select column_name, data_type, character_maximum_length, numeric_precision, numeric_scale from INFORMATION_SCHEMA.columns where table_name = 'station_history__dbt_tmp115734795851' order by ordinal_position
select column_name, data_type, character_maximum_length, numeric_precision, numeric_scale from "shoal".INFORMATION_SCHEMA.columns where table_name = 'station_history' and table_schema = 'rentals' order by ordinal_position
select column_name, data_type, character_maximum_length, numeric_precision, numeric_scale from INFORMATION_SCHEMA.columns where table_name = 'station_history__dbt_tmp115734795851' order by ordinal_position
select * from ( with snapshot_query as ( select * from "shoal"."rentals"."stations" ), snapshotted_data as ( select *, station_id as dbt_unique_key from "shoal"."rentals"."station_history" where dbt_valid_to is null ), insertions_source_data as ( select *, station_id as dbt_unique_key , changed_at as dbt_updated_at, changed_at as dbt_valid_from, coalesce(nullif(changed_at, changed_at), null) as dbt_valid_to , md5(coalesce(cast(station_id as varchar ), '') || '|' || coalesce(cast(changed_at as varchar ), '') ) as dbt_scd_id from snapshot_query ), updates_source_data as ( select *, station_id as dbt_unique_key , changed_at as dbt_updated_at, changed_at as dbt_valid_from, changed_at as dbt_valid_to from snapshot_query ), insertions as ( select 'insert' as dbt_change_type, source_data.* from insertions_source_data as source_data left outer join snapshotted_data on snapshotted_data.dbt_unique_key = source_data.dbt_unique_key where snapshotted_data.dbt_unique_key is null or ( snapshotted_data.dbt_unique_key is not null and ( (snapshotted_data.dbt_valid_from < source_data.changed_at) ) ) ), updates as ( select 'update' as dbt_change_type, source_data.*, snapshotted_data.dbt_scd_id from updates_source_data as source_data join snapshotted_data on snapshotted_data.dbt_unique_key = source_data.dbt_unique_key where ( (snapshotted_data.dbt_valid_from < source_data.changed_at) ) ) select * from insertions union all select * from updates ) as __dbt_sbq where false limit 0
select * from ( select now()::timestamp without time zone as dbt_snapshot_time ) as __dbt_sbq where false limit 0
update "shoal"."rentals"."station_history" set dbt_valid_to = DBT_INTERNAL_SOURCE.dbt_valid_to from "station_history__dbt_tmp115734795851" as DBT_INTERNAL_SOURCE where DBT_INTERNAL_SOURCE.dbt_scd_id::text = "shoal"."rentals"."station_history".dbt_scd_id::text and DBT_INTERNAL_SOURCE.dbt_change_type::text in ('update'::text, 'delete'::text) and "shoal"."rentals"."station_history".dbt_valid_to is null; insert into "shoal"."rentals"."station_history" ("station_id", "name", "docks", "is_open", "changed_at", "dbt_updated_at", "dbt_valid_from", "dbt_valid_to", "dbt_scd_id") select DBT_INTERNAL_SOURCE."station_id",DBT_INTERNAL_SOURCE."name",DBT_INTERNAL_SOURCE."docks",DBT_INTERNAL_SOURCE."is_open",DBT_INTERNAL_SOURCE."changed_at",DBT_INTERNAL_SOURCE."dbt_updated_at",DBT_INTERNAL_SOURCE."dbt_valid_from",DBT_INTERNAL_SOURCE."dbt_valid_to",DBT_INTERNAL_SOURCE."dbt_scd_id" from "station_history__dbt_tmp115734795851" as DBT_INTERNAL_SOURCE where DBT_INTERNAL_SOURCE.dbt_change_type::text = 'insert'::text;
COMMIT

BEGIN
select count(*) as failures, count(*) != 0 as should_warn, count(*) != 0 as should_error from ( with child as ( select station_id as from_field from "shoal"."rentals"."rides" where station_id is not null ), parent as ( select station_id as to_field from "shoal"."rentals"."stations" ) select from_field from child left join parent on child.from_field = parent.to_field where parent.to_field is null ) dbt_internal_test
ROLLBACK

BEGIN
select count(*) as failures, count(*) != 0 as should_warn, count(*) != 0 as should_error from ( select ride_id as unique_field, count(*) as n_records from "shoal"."rentals"."rides" where ride_id is not null group by ride_id having count(*) > 1 ) dbt_internal_test
ROLLBACK

BEGIN
create temporary table "daily_revenue__dbt_tmp115734716559" as ( select day, count(*) as rides, sum(fare) as revenue, round(sum(fare) * 0.19, 2) as tax from "shoal"."rentals"."rides" group by day );
select column_name, data_type, character_maximum_length, numeric_precision, numeric_scale from INFORMATION_SCHEMA.columns where table_name = 'daily_revenue__dbt_tmp115734716559' order by ordinal_position
select column_name, data_type, character_maximum_length, numeric_precision, numeric_scale from "shoal".INFORMATION_SCHEMA.columns where table_name = 'daily_revenue' and table_schema = 'rentals' order by ordinal_position
select column_name, data_type, character_maximum_length, numeric_precision, numeric_scale from "shoal".INFORMATION_SCHEMA.columns where table_name = 'daily_revenue' and table_schema = 'rentals' order by ordinal_position
merge into "shoal"."rentals"."daily_revenue" as DBT_INTERNAL_DEST using "daily_revenue__dbt_tmp115734716559" as DBT_INTERNAL_SOURCE on ((DBT_INTERNAL_SOURCE.day = DBT_INTERNAL_DEST.day)) when matched then update set "day" = DBT_INTERNAL_SOURCE."day","rides" = DBT_INTERNAL_SOURCE."rides","revenue" = DBT_INTERNAL_SOURCE."revenue","tax" = DBT_INTERNAL_SOURCE."tax" when not matched then insert ("day", "rides", "revenue", "tax") values ("day", "rides", "revenue", "tax")
COMMIT

BEGIN
create table "shoal"."rentals"."station_ranking__dbt_tmp" as ( select s.name, count(r.ride_id) as rides, coalesce(sum(r.fare), 0) as revenue, rank() over (order by sum(r.fare) desc nulls last) as place from "shoal"."rentals"."stations" s left join "shoal"."rentals"."rides" r using (station_id) group by s.name );
alter table "shoal"."rentals"."station_ranking" rename to "station_ranking__dbt_backup"
alter table "shoal"."rentals"."station_ranking__dbt_tmp" rename to "station_ranking"
COMMIT
drop table if exists "shoal"."rentals"."station_ranking__dbt_backup" cascade

BEGIN
select count(*) as failures, count(*) != 0 as should_warn, count(*) != 0 as should_error from ( select sum(revenue) from "shoal"."rentals"."daily_revenue" having sum(revenue) <> (select sum(revenue) from "shoal"."rentals"."station_ranking") ) dbt_internal_test
ROLLBACK

BEGIN
COMMIT
